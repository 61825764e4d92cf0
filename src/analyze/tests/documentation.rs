use std::collections::BTreeSet;

use strum::VariantArray;

use crate::model::Code;

#[test]
fn the_headings_of_the_documentation_are_the_codes_of_the_findings() {
    let text = include_str!("../../../docs/findings.md");
    let headings: BTreeSet<&str> = text
        .lines()
        .filter_map(|line| line.strip_prefix("### "))
        .collect();
    let codes: Vec<String> = Code::VARIANTS.iter().map(Code::to_string).collect();
    assert_eq!(headings, codes.iter().map(String::as_str).collect());
}

#[test]
fn every_finding_has_an_example_a_cause_and_a_cure() {
    for section in include_str!("../../../docs/findings.md")
        .split("\n### ")
        .skip(1)
    {
        let paragraphs: Vec<&str> = section.split("\n\n").collect();
        assert!(paragraphs[0].contains("\n> `"), "{section}");
        assert!(paragraphs[2].starts_with("**Cure:** "), "{section}");
    }
}
