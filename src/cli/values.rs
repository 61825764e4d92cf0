//! Parsers for the values of several flags.

/// Reads `16MiB`, `16Mi`, `500M` or plain bytes.
pub(super) fn parse_size(text: &str) -> Result<u64, String> {
    let text = text.strip_suffix('B').unwrap_or(text);
    crate::model::parse_bytes(text)
        .ok_or_else(|| "write it as 16MiB, 500M or a number of bytes".to_owned())
}

/// Parses a number of bytes per second. With 0, no data would ever move.
pub(super) fn parse_rate(text: &str) -> Result<u64, String> {
    let rate = parse_size(text)?;
    if rate == 0 {
        Err("it must be more than 0".to_owned())
    } else {
        Ok(rate)
    }
}

/// Reads a size in bytes. A size below 1 MiB is refused, because its unit was probably forgotten.
pub(super) fn parse_volume_size(text: &str) -> Result<u64, &'static str> {
    let bytes = parse_size(text).ok();
    bytes
        .filter(|bytes| *bytes >= 1 << 20)
        .ok_or("write it with a unit in this case, such as 200Gi or 200G")
}

/// Validates a namespace: it becomes part of a URL path.
pub(super) fn parse_namespace(text: &str) -> Result<String, String> {
    let is_valid = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    if text.len() > 63 || !text.bytes().all(is_valid) {
        return Err("a namespace has only lower-case letters, digits and dashes".to_owned());
    }
    Ok(text.to_owned())
}
