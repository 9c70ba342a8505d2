import js from "@eslint/js";

const markup = ["innerHTML", "outerHTML", "insertAdjacentHTML"].map((property) => ({ property, message: "Text stays text." }));

// The type check finds unknown names.
export default [js.configs.recommended, { rules: { "no-undef": "off", eqeqeq: "error", "no-restricted-properties": ["error", ...markup] } }];
