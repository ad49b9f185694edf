//! The manual pages.

use std::fs;

use crate::harness::{Directory, run};

#[tokio::test]
async fn every_verb_that_the_manual_refers_to_has_a_page() {
    let directory = Directory::new();
    let pages = directory.path().join("man1");
    let written = run(&directory, &["man", "--dir", pages.to_str().unwrap()]).await;
    assert_eq!(written.code, Some(0), "{written:?}");
    let page = |name: &str| fs::read_to_string(pages.join(format!("{name}.1"))).expect(name);

    let printed = run(&directory, &["man"]).await.stdout;
    assert_eq!(printed, page("quorate"));
    assert!(printed.contains("3  denied") && printed.contains("quorate\\-dev(1)"), "{printed}");
    let text = (printed + &page("quorate-quota")).replace("\\-", "-");
    for name in text.lines().filter_map(|line| line.strip_suffix("(1)")) {
        assert!(page(name).contains(&format!(".TH {name} 1 \"\" \"quorate ")), "{}", page(name));
    }
    assert!(page("quorate-quota-set").contains("\\-\\-soft"));
}

#[tokio::test]
async fn a_directory_that_cannot_be_written_is_named() {
    let directory = Directory::new();
    let file = directory.path().join("a-file");
    fs::write(&file, "").unwrap();
    let failed = run(&directory, &["man", "--dir", file.to_str().unwrap()]).await;
    assert!(failed.code == Some(1) && failed.stderr.contains("a-file"), "{failed:?}");
}
