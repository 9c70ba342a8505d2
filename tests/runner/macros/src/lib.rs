//! The `#[test]` attribute of `millstream-test-runner`.

use proc_macro::TokenStream;
use quote::quote;
use syn::{Error, ItemFn, parse_macro_input};

/// Registers a function as a test. An `async fn` runs on a single-threaded tokio runtime, unless it has its own
/// `#[tokio::main(…)]` below this attribute. An argument names its set: `quick`, `full` or `long`.
#[proc_macro_attribute]
pub fn test(set: TokenStream, item: TokenStream) -> TokenStream {
    let function = parse_macro_input!(item as ItemFn);
    let set = match set.to_string().as_str() {
        "" => quote!(None),
        "quick" => quote!(Some(::millstream_test_runner::Set::Quick)),
        "full" => quote!(Some(::millstream_test_runner::Set::Full)),
        "long" => quote!(Some(::millstream_test_runner::Set::Long)),
        _ => {
            let message = "the set must be quick, full or long";
            return Error::new_spanned(&function.sig, message).into_compile_error().into();
        }
    };
    let has = |name: &str| {
        function.attrs.iter().find(|attribute| attribute.path().segments.last().is_some_and(|last| last.ident == name))
    };
    if let Some(attribute) = has("ignore").or_else(|| has("should_panic")) {
        let message = "not supported here: call millstream_test_runner::skip, or use std::panic::catch_unwind";
        return Error::new_spanned(attribute, message).into_compile_error().into();
    }
    let needs_runtime = function.sig.asyncness.is_some() && has("main").is_none();
    let runtime = needs_runtime.then(|| quote!(#[::tokio::main(flavor = "current_thread")]));
    let name = &function.sig.ident;
    quote! {
        #runtime
        #function

        ::millstream_test_runner::submit! {
            ::millstream_test_runner::Test { path: concat!(module_path!(), "::", stringify!(#name)), set: #set, run: #name }
        }
    }
    .into()
}
