//! Values whose encoding differs between protobuf and JSON.

use crate::model::parse_bytes;
use std::fmt;

use jiff::Timestamp;
use serde::Serialize;
use serde::de::{Deserialize, Deserializer, Error, Unexpected, Visitor};

/// A point in time: seconds and nanoseconds in protobuf, RFC 3339 in JSON.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message, Serialize)]
pub(super) struct Time {
    #[prost(int64, tag = "1")]
    seconds: i64,
    #[prost(int32, tag = "2")]
    nanos: i32,
}

impl Time {
    /// Converts the time. In protobuf, zero means that it is not set.
    pub(super) fn timestamp(self) -> Option<Timestamp> {
        if self.seconds == 0 && self.nanos == 0 {
            return None;
        }
        Timestamp::new(self.seconds, self.nanos).ok()
    }
}

impl<'de> Deserialize<'de> for Time {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let Ok(at) = text.parse::<Timestamp>() else {
            // The API server stores times beyond the range of `Timestamp`. As in protobuf, such a
            // time is unknown; an error would make the list incomplete for all namespaces.
            if text.contains('T') && text.ends_with('Z') {
                return Ok(Self {
                    seconds: i64::MAX,
                    nanos: 0,
                });
            }
            return Err(D::Error::invalid_value(
                Unexpected::Str(&text),
                &"a time as in RFC 3339",
            ));
        };
        Ok(Self {
            seconds: at.as_second(),
            nanos: at.subsec_nanosecond(),
        })
    }
}

/// A quantity: always text in protobuf, sometimes a number in JSON.
#[derive(Clone, PartialEq, Eq, prost::Message, Serialize)]
pub(super) struct Quantity {
    #[prost(string, tag = "1")]
    text: String,
}

impl Quantity {
    /// The quantity in whole bytes, rounded up like in Kubernetes.
    pub(super) fn bytes(&self) -> Option<u64> {
        parse_bytes(&self.text)
    }
}

/// The CPU and the memory in a list of resources.
pub(super) fn amounts(
    list: &std::collections::BTreeMap<String, Quantity>,
) -> crate::model::Amounts {
    let millicores = |cpu: &Quantity| {
        cpu.text
            .strip_suffix('m')
            .map_or_else(|| parse_bytes(&format!("{}k", cpu.text)), parse_bytes)
    };
    crate::model::Amounts {
        millicores: list.get("cpu").and_then(millicores),
        memory_bytes: list.get("memory").and_then(Quantity::bytes),
    }
}

impl<'de> Deserialize<'de> for Quantity {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer
            .deserialize_any(TextOrNumber)
            .map(|text| Self { text })
    }
}

/// A number or text, such as a percentage.
#[derive(Clone, PartialEq, Eq, prost::Message, Serialize)]
pub(super) struct IntOrString {
    #[prost(int64, tag = "1")]
    is_text: i64,
    #[prost(int32, tag = "2")]
    number: i32,
    #[prost(string, tag = "3")]
    text: String,
}

impl IntOrString {
    /// Formats it as in the object.
    pub(super) fn to_text(&self) -> String {
        if self.is_text == 0 {
            self.number.to_string()
        } else {
            self.text.clone()
        }
    }
}

impl<'de> Deserialize<'de> for IntOrString {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(TextOrNumber).map(|text| Self {
            is_text: 1,
            number: 0,
            text,
        })
    }
}

struct TextOrNumber;

impl Visitor<'_> for TextOrNumber {
    type Value = String;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a text or a number")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<String, E> {
        Ok(text.to_owned())
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<String, E> {
        Ok(number.to_string())
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<String, E> {
        Ok(number.to_string())
    }

    fn visit_f64<E: Error>(self, number: f64) -> Result<String, E> {
        Ok(number.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantities_are_parsed_like_in_kubernetes() {
        for (text, bytes) in [
            ("10Gi", Some(10 * 1024 * 1024 * 1024)),
            ("1.5Gi", Some(1_610_612_736)),
            ("500M", Some(500_000_000)),
            ("128974848", Some(128_974_848)),
            ("129e6", Some(129_000_000)),
            ("128974848000m", Some(128_974_848)),
            ("123Mi", Some(123 * 1024 * 1024)),
            ("1500m", Some(2)),
            ("", None),
            ("-1", None),
            ("NaN", None),
            ("lots", None),
        ] {
            assert_eq!(parse_bytes(text), bytes, "{text}");
        }
    }

    #[test]
    fn a_number_or_text_is_formatted_as_in_the_object() {
        let read = |json: &str| serde_json::from_str::<IntOrString>(json).unwrap().to_text();
        assert_eq!(read("1"), "1");
        assert_eq!(read("\"25%\""), "25%");
        assert_eq!(
            IntOrString {
                is_text: 0,
                number: 2,
                text: String::new()
            }
            .to_text(),
            "2"
        );
    }
}
