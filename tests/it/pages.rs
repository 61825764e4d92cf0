//! The pages of the book that screens name, and the figures that the README repeats.

use std::collections::BTreeSet;
use std::path::Path;

use crate::architecture::find;

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

fn read(file: impl AsRef<Path>) -> String {
    std::fs::read_to_string(Path::new(ROOT).join(file)).unwrap()
}

/// The paths below `docs/` in a text, without those that are part of a URL or of a longer path.
fn named_pages(text: &str) -> Vec<&str> {
    text.split(|letter: char| !letter.is_ascii_alphanumeric() && !"/._-".contains(letter))
        .filter(|word| word.starts_with("docs/"))
        .map(|word| word.trim_end_matches('.'))
        .collect()
}

#[test]
fn a_page_is_found_in_a_sentence_but_not_in_a_url() {
    let text = "see docs/rbac.md. Or (docs/engines), not https://kubernetes.io/docs/tasks";
    assert_eq!(named_pages(text), ["docs/rbac.md", "docs/engines"]);
}

#[test]
fn every_page_that_the_program_names_exists() {
    let mut sources = Vec::new();
    for directory in ["src", "mover/src", "contrib"] {
        for extension in ["rs", "yaml", "sh"] {
            find(&Path::new(ROOT).join(directory), extension, &mut sources);
        }
    }

    let mut checked = BTreeSet::new();
    for source in &sources {
        for page in named_pages(&read(source)) {
            let exists = Path::new(ROOT).join(page).exists();
            assert!(exists, "{} names {page}", source.display());
            checked.insert(page.to_owned());
        }
    }
    assert!(checked.contains("docs/rbac.md"), "{checked:?}");
}

/// The numbers with a decimal point in a text.
fn figures(text: &str) -> BTreeSet<&str> {
    text.split(|letter: char| !letter.is_ascii_digit() && letter != '.')
        .map(|word| word.trim_matches('.'))
        .filter(|word| word.contains('.'))
        .collect()
}

#[test]
fn the_figures_of_the_readme_are_those_of_the_benchmarks() {
    let readme = read("README.md");
    let (_, rest) = readme.split_once("\n## Figures\n").unwrap();
    let (section, _) = rest.split_once("\n## ").unwrap();
    let repeated = figures(section);
    assert!(!repeated.is_empty(), "{section}");

    let performance = read("docs/performance.md");
    let measured = figures(&performance);
    let unknown: Vec<_> = repeated.difference(&measured).collect();
    assert!(
        unknown.is_empty(),
        "not in docs/performance.md: {unknown:?}"
    );
}
