//! Generates sample values of any `Deserialize` type for golden-file tests. The generator poses as
//! a deserializer, so serde tells it about every enum variant.
//!
//! Options are always `Some`, and lists and maps have one element. The first sample uses the first
//! variant of each enum, and `false` for each boolean. Each further sample covers one more variant,
//! or sets one boolean to `true`.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde::de::value::{Error, MapDeserializer, SeqDeserializer};
use serde::de::{
    DeserializeOwned, DeserializeSeed, Deserializer, EnumAccess, Error as _, IntoDeserializer,
    VariantAccess, Visitor,
};

/// Enums that appear inside many serialized types. Inside another type, only the enum's first
/// variant is sampled, so that the golden files do not all repeat every variant. When such an enum
/// is sampled on its own, all variants are covered.
const PINNED_ALONE: [&str; 4] = ["Command", "Health", "IpAddr", "SocketAddr"];

/// Selects which variant to generate for each enum inside a sample value. The key is the enum's
/// field path, and the value is the variant's index.
type Choices = BTreeMap<String, usize>;

#[derive(Default)]
struct Search {
    choices: Choices,
    seen: BTreeSet<String>,
    queue: VecDeque<(String, Choices)>,
}

/// Generates enough sample values of `T` to cover the variants of the enums inside `T`. Each key is
/// the path of the variant that the sample covers.
pub fn samples<T: DeserializeOwned>() -> BTreeMap<String, T> {
    let search = RefCell::new(Search::default());
    let mut next = Some((".".to_owned(), Choices::new()));
    let mut found = BTreeMap::new();
    while let Some((label, choices)) = next {
        search.borrow_mut().choices = choices;
        let value = T::deserialize(Sampler {
            path: String::new(),
            search: &search,
        });
        let value = value.unwrap_or_else(|error| panic!("{label}: {error}"));
        found.insert(label, value);
        next = search.borrow_mut().queue.pop_front();
    }
    found
}

struct Sampler<'a> {
    path: String,
    search: &'a RefCell<Search>,
}

impl Sampler<'_> {
    fn at(&self, name: impl std::fmt::Display) -> Self {
        Self {
            path: format!("{}.{name}", self.path),
            search: self.search,
        }
    }

    /// Returns a sample number that is hashed from the field's path. Fields thus get different
    /// values, so swapping two fields of the same type changes the encoded bytes.
    fn number(&self) -> u16 {
        // openraft refuses a configuration whose voter is not among its nodes.
        let path = self.path.replace(".configs", ".nodes.key");
        let bytes = path.bytes();
        let hash = bytes.fold(0_u16, |hash, byte| {
            hash.wrapping_mul(31).wrapping_add(byte.into())
        });
        128 + hash % 3_967
    }

    /// Picks the variant of the enum at `self.path` for the sample being generated. The first time
    /// that this enum is reached, also queues one sample for each of its other variants.
    fn choose(&self, variants: &[&str]) -> usize {
        let search = &mut *self.search.borrow_mut();
        if search.seen.insert(self.path.clone()) {
            for (index, variant) in variants.iter().enumerate().skip(1) {
                let mut choices = search.choices.clone();
                choices.insert(self.path.clone(), index);
                search.queue.push_back((self.at(variant).path, choices));
            }
        }
        search.choices.get(&self.path).copied().unwrap_or(0)
    }
}

/// Defines methods of a deserializer: `name(arguments) => body;`.
macro_rules! methods {
    ($this:ident, $visitor:ident; $($name:ident($($arg:ident: $type:ty),*) => $body:expr;)*) => {$(
        fn $name<V: Visitor<'de>>($this, $($arg: $type,)* $visitor: V) -> Result<V::Value, Error> {
            $body
        }
    )*};
}

type Names = &'static [&'static str];

impl<'de> Deserializer<'de> for Sampler<'_> {
    type Error = Error;

    serde::forward_to_deserialize_any! {
        i8 i16 i32 i64 i128 u16 u32 u64 u128 f32 f64 char identifier ignored_any
    }

    methods! { self, visitor;
        deserialize_any() => visitor.visit_u16(self.number());
        deserialize_u8() => visitor.visit_u8(self.number().to_le_bytes()[0] | 0x80);
        deserialize_bool() => visitor.visit_bool(self.choose(&["false", "true"]) == 1);
        deserialize_str() => visitor.visit_string(format!("{:x}", self.number()));
        deserialize_string() => self.deserialize_str(visitor);
        deserialize_bytes() => visitor.visit_bytes(&self.number().to_be_bytes());
        deserialize_byte_buf() => self.deserialize_bytes(visitor);
        deserialize_option() => visitor.visit_some(self);
        deserialize_unit() => visitor.visit_unit();
        deserialize_unit_struct(_name: &'static str) => visitor.visit_unit();
        deserialize_seq() => visitor.visit_seq(SeqDeserializer::new([self].into_iter()));
        deserialize_tuple(len: usize) =>
            visitor.visit_seq(SeqDeserializer::new((0..len).map(|index| self.at(index))));
        deserialize_tuple_struct(_name: &'static str, len: usize) =>
            self.deserialize_tuple(len, visitor);
        deserialize_map() =>
            visitor.visit_map(MapDeserializer::new([(self.at("key"), self)].into_iter()));
        deserialize_struct(_name: &'static str, fields: Names) =>
            visitor.visit_seq(SeqDeserializer::new(fields.iter().map(|field| self.at(field))));
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        if name != "Named" {
            return visitor.visit_newtype_struct(self);
        }
        // Positions mean nothing inside a value with named fields, so one sample of it is enough.
        let inner = Sampler {
            path: self.path,
            search: &RefCell::default(),
        };
        visitor.visit_seq(SeqDeserializer::new([inner].into_iter()))
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: Names,
        visitor: V,
    ) -> Result<V::Value, Error> {
        if self.path.len() > 500 {
            return Err(Error::custom("the type is recursive"));
        }
        let is_skipped = PINNED_ALONE.contains(&name) && !self.path.is_empty();
        let index = if is_skipped { 0 } else { self.choose(variants) };
        visitor.visit_enum(Variant(index, self.at(variants[index])))
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

impl IntoDeserializer<'_> for Sampler<'_> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

/// An enum variant to generate: its index, and the sampler that generates its fields.
struct Variant<'a>(usize, Sampler<'a>);

impl<'de> EnumAccess<'de> for Variant<'_> {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<V: DeserializeSeed<'de>>(self, seed: V) -> Result<(V::Value, Self), Error> {
        let index = seed.deserialize(self.0.into_deserializer());
        index.map(|index| (index, self))
    }
}

impl<'de> VariantAccess<'de> for Variant<'_> {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        Ok(())
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value, Error> {
        seed.deserialize(self.1)
    }

    methods! { self, visitor;
        tuple_variant(len: usize) => self.1.deserialize_tuple(len, visitor);
        struct_variant(fields: Names) => self.1.deserialize_struct("", fields, visitor);
    }
}
