//! Fuzzing under plain tests: each harness runs on its kept inputs (`corpus/`) and then, for a
//! while, on what can be made of them.
//!
//! - `QUORATE_FUZZ_SECONDS`: how long each harness runs; 1 when nobody says.
//! - `QUORATE_FUZZ_SEED`: what the inputs are made by; it is printed, and another one every time.
//! - `QUORATE_FUZZ_REPLAY`: a file with one input, which is run instead.
//!
//! The harnesses are those of cargo-fuzz, too (`scripts/fuzz.sh`), which knows their coverage. Here what an
//! input led to stands for it (`harness::seen`): inputs that led to something new are changed
//! further.
//!
//! `cargo test --test fuzz -- --ignored` makes the kept inputs anew (`corpus`).

mod corpus;
mod drive;
mod harness;
mod mutate;

use drive::Target;
use mutate::Form;

/// One test and one target per harness.
macro_rules! targets {
    ($($name:ident: $form:expr, up to $most:literal;)*) => {
        const TARGETS: &[Target] = &[$(
            Target { name: stringify!($name), harness: harness::$name::run, form: $form, most: $most },
        )*];

        $(
            #[test]
            fn $name() {
                let target = TARGETS.iter().find(|target| target.name == stringify!($name));
                drive::fuzz(target.expect("a target of the list"));
            }
        )*
    };
}

targets! {
    log_batch: Form::Message(0), up to 2000;
    event_block: Form::Message(1), up to 4000;
    export: Form::Text, up to 3000;
    row: Form::Message(1), up to 2000;
    state: Form::Message(0), up to 8000;
    record: Form::Message(2), up to 500;
    raft: Form::Message(1), up to 1000;
    relay: Form::Message(1), up to 2000;
    command: Form::Message(1), up to 2000;
    text: Form::Text, up to 200;
    identity: Form::Text, up to 300;
    document: Form::Text, up to 1500;
    sequence: Form::Bytes, up to 600;
}

/// `scripts/fuzz.sh` takes the folders of the corpus for the list of harnesses.
#[test]
fn every_harness_is_a_target_of_cargo_fuzz() {
    let corpus = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fuzz/corpus");
    let folders = std::fs::read_dir(corpus).expect("the corpus");
    let mut folders: Vec<_> = folders.map(|folder| folder.expect("a folder").file_name()).collect();
    let mut names: Vec<_> = TARGETS.iter().map(|target| target.name).collect();
    folders.sort();
    names.sort_unstable();
    assert_eq!(folders, names);
}
