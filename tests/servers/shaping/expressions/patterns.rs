//! Random regular expressions, and ASCII texts to match them against.

use fastrand::Rng;

const ATOMS: &str = r"a a a b b A 1 . . \< \> \v \s \S \d \w \W \n \r \+ \x61 [ab] [^a] [a\v] [.$] [:digit:] [:alpha:] [:punct:]
    [[:punct:]] [^[:punct:]] [[:^punct:]] [[:space:]] [[:upper:]1] [[:print:]] [[:cntrl:]] [[:blank:]] [[:graph:]]";
const QUANTIFIERS: [&str; 9] = ["*", "+", "?", "{1,2}", "*?", "*+", "++", "?+", "{1,2}+"];

fn sequence(rng: &mut Rng, depth: u8) -> String {
    let mut text = rng.choice(["", "", "^", "^", r"\b"]).unwrap().to_owned();
    for _ in 0..rng.u8(1..4) {
        if depth > 0 && rng.u8(..6) == 0 {
            text += &format!("({}|{})", sequence(rng, depth - 1), sequence(rng, depth - 1));
            text += rng.choice(["", "?", "{2}"]).unwrap();
        } else {
            text += rng.choice(Vec::from_iter(ATOMS.split_whitespace())).unwrap();
            text += if rng.u8(..3) == 0 { rng.choice(QUANTIFIERS).unwrap() } else { "" };
        }
    }
    text + rng.choice(["", "", "$", "$", r"\z"]).unwrap()
}

pub(super) fn generate(seed: u64, count: usize) -> Vec<String> {
    let mut rng = Rng::with_seed(seed);
    (0..count)
        .map(|_| rng.choice(["", "", "", "(?i)", "(?m)", "(?s)"]).unwrap().to_owned() + &sequence(&mut rng, 1))
        .collect()
}

/// Creates the table `t`, with every ASCII character and with short random texts in `s`.
pub(super) fn table() -> String {
    let mut rng = Rng::with_seed(1);
    let parts = ["61", "61", "61", "62", "62", "41", "31", "2B", "2D", "3C", "20", "0A", "0D", "0D0A", "0B", "0C"];
    let random = (0..150).map(|n| (0..n % 5).map(|_| rng.choice(parts).unwrap()).collect::<String>());
    let texts = (1..128).map(|byte| format!("{byte:02X}")).chain(random);
    let rows = Vec::from_iter(texts.enumerate().map(|(id, hex)| format!("({id}, X'{hex}')")));
    format!(
        "CREATE TABLE t (id INT PRIMARY KEY, s VARCHAR(9) COLLATE ascii_bin); INSERT INTO t VALUES {}",
        rows.join(", ")
    )
}
