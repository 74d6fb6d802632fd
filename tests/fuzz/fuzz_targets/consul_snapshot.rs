//! Reads any bytes as the records of a Consul snapshot. Run it with `just fuzz 60 consul_snapshot`.

#![no_main]

use libfuzzer_sys::fuzz_target;

#[path = "../../../src/http/archive/records.rs"]
mod records;

fuzz_target!(|bytes: &[u8]| {
    let mut rest = bytes;
    while let Ok(Some((_kind, record))) = records::next(&mut rest) {
        // Parts of a record are stored as JSON text, so that text must read back.
        let text = records::json(&record).to_string();
        let read = serde_json::from_str::<serde_json::Value>(&text);
        assert!(read.is_ok(), "{text}");
        records::config_entry(&record);
    }
});
