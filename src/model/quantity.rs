//! Quantities of Kubernetes: `16Gi`, `500m`.

/// The factors of the suffixes. Two-letter ones come first: `Mi` must not match `i` or `M`.
const SUFFIXES: &[(&str, f64)] = &[
    ("Ki", 1024.0),
    ("Mi", 1_048_576.0),
    ("Gi", 1_073_741_824.0),
    ("Ti", 1_099_511_627_776.0),
    ("Pi", 1_125_899_906_842_624.0),
    ("Ei", 1_152_921_504_606_846_976.0),
    ("n", 1e-9),
    ("u", 1e-6),
    ("m", 1e-3),
    ("k", 1e3),
    ("M", 1e6),
    ("G", 1e9),
    ("T", 1e12),
    ("P", 1e15),
    ("E", 1e18),
];

/// Parses a quantity of Kubernetes to its base unit, such as cores; `None` if it is invalid.
pub(crate) fn parse_quantity(text: &str) -> Option<f64> {
    let (number, factor) = SUFFIXES
        .iter()
        .find_map(|(suffix, factor)| Some((text.strip_suffix(suffix)?, *factor)))
        .unwrap_or((text, 1.0));
    Some(number.parse::<f64>().ok()? * factor)
}

/// Parses a quantity of Kubernetes to whole bytes; `None` if it is invalid or negative.
pub(crate) fn parse_bytes(text: &str) -> Option<u64> {
    let bytes = parse_quantity(text)?.ceil();
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "the range is checked"
    )]
    (bytes.is_finite() && (0.0..18e18).contains(&bytes)).then_some(bytes as u64)
}

/// Whether two quantities are valid and equal, at the precision of Kubernetes: a thousandth.
pub(crate) fn is_same_quantity(one: &str, other: &str) -> bool {
    parse_quantity(one)
        .zip(parse_quantity(other))
        .is_some_and(|(one, other)| (one - other).abs() < 0.000_99)
}
