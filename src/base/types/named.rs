//! Gives a value named fields inside postcard, so that its type can grow (ADR 87).

use std::fmt;
use std::marker::PhantomData;

use serde::de::{self, DeserializeOwned, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer, ser};

/// A value that is stored or sent as JSON, preceded by its length.
///
/// A reader skips the fields that it does not know, and uses `#[serde(default)]` for those that are
/// missing. So give every new field a default, and never rename one. An unknown enum variant is still an
/// error, and the keys of maps must be strings or numbers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Named<T>(pub T);

impl<T: Serialize> Serialize for Named<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let json = serde_json::to_string(&self.0).map_err(ser::Error::custom)?;
        serializer.serialize_newtype_struct("Named", &json)
    }
}

impl<'de, T: DeserializeOwned> Deserialize<'de> for Named<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_newtype_struct("Named", NamedVisitor(PhantomData))
    }
}

struct NamedVisitor<T>(PhantomData<T>);

impl<'de, T: DeserializeOwned> Visitor<'de> for NamedVisitor<T> {
    type Value = Named<T>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a value with named fields")
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(
        self,
        deserializer: D,
    ) -> Result<Self::Value, D::Error> {
        let json = String::deserialize(deserializer)?;
        let value = serde_json::from_str(&json).map_err(de::Error::custom)?;
        Ok(Named(value))
    }

    /// Postcard never calls this. The generator of pinned samples does, because it cannot make up JSON.
    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Self::Value, A::Error> {
        let value = seq.next_element()?;
        value
            .map(Named)
            .ok_or_else(|| de::Error::invalid_length(0, &self))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Old {
        id: u64,
    }

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct New {
        #[serde(default)]
        tags: Vec<String>,
        id: u64,
    }

    /// Writes a value between two others, and reads it as another type.
    fn read_as<T: DeserializeOwned>(value: impl Serialize) -> postcard::Result<T> {
        let bytes = postcard::to_stdvec(&(1_u8, Named(value), 2_u8)).unwrap();
        let (before, Named(read), after): (u8, Named<T>, u8) = postcard::from_bytes(&bytes)?;
        assert_eq!((before, after), (1, 2));
        Ok(read)
    }

    #[test]
    fn bytes_are_pinned() {
        let bytes = postcard::to_stdvec(&Named(Old { id: 7 })).unwrap();
        assert_eq!(bytes, b"\x08{\"id\":7}");
    }

    #[test]
    fn added_field_gets_its_default() {
        let id = u64::MAX;
        let tags = Vec::new();
        assert_eq!(read_as(Old { id }), Ok(New { tags, id }));
    }

    #[test]
    fn unknown_field_is_skipped() {
        let tags = vec!["a".to_owned()];
        assert_eq!(read_as(New { tags, id: 7 }), Ok(Old { id: 7 }));
    }

    #[test]
    fn missing_field_without_a_default_or_cut_value_is_an_error() {
        assert!(read_as::<Old>(serde_json::json!({})).is_err());
        assert!(postcard::from_bytes::<Named<Old>>(b"\x08{\"id\":7").is_err());
        assert!(postcard::from_bytes::<Named<Old>>(b"\x07{\"id\":7}").is_err());
    }

    #[test]
    fn sample_has_every_field() {
        let (_, Named(sample)) = quorate_formats::samples::<Named<New>>()
            .pop_first()
            .unwrap();
        assert_eq!(sample.tags.len(), 1);
    }
}
