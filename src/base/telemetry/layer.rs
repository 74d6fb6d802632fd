//! Converts `tracing` events and spans to log lines.

use std::fmt;
use std::time::SystemTime;

use serde_json::Value;
use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::layer::Context;
use tracing_subscriber::registry::{LookupSpan, Scope};

use super::Level;
use super::line::{Fields, Format, Line};

/// A `tracing` layer that writes each event as one log line. The line includes the fields of the
/// enclosing spans.
#[derive(Debug)]
pub(super) struct Lines<W> {
    pub(super) format: Format,
    /// Receives each line, with its level.
    pub(super) write: W,
}

impl<S, W> Layer<S> for Lines<W>
where
    S: Subscriber + for<'span> LookupSpan<'span>,
    W: Fn(Level, &[u8]) + 'static,
{
    fn on_new_span(&self, attrs: &Attributes<'_>, id: &Id, ctx: Context<'_, S>) {
        if let Some(span) = ctx.span(id) {
            let mut recorded = Recorded::default();
            attrs.record(&mut recorded);
            span.extensions_mut().replace(recorded);
        }
    }

    fn on_record(&self, id: &Id, values: &Record<'_>, ctx: Context<'_, S>) {
        if let Some(span) = ctx.span(id)
            && let Some(recorded) = span.extensions_mut().get_mut::<Recorded>()
        {
            values.record(recorded);
        }
    }

    fn on_event(&self, event: &Event<'_>, ctx: Context<'_, S>) {
        let line = format_line(event, &ctx);
        (self.write)(line.level, line.render(self.format).as_bytes());
    }
}

/// Builds the log line for `event`, including the fields of the enclosing spans.
pub(super) fn format_line<S>(event: &Event<'_>, ctx: &Context<'_, S>) -> Line<'static>
where
    S: Subscriber + for<'span> LookupSpan<'span>,
{
    let mut fields = Fields::new();
    let spans = ctx.event_scope(event).into_iter();
    for span in spans.flat_map(Scope::from_root) {
        if let Some(recorded) = span.extensions().get::<Recorded>() {
            fields.extend(recorded.fields.iter().cloned());
        }
    }
    let mut event_fields = Recorded::default();
    event.record(&mut event_fields);
    fields.append(&mut event_fields.fields);
    let metadata = event.metadata();
    Line {
        time: SystemTime::now(),
        level: (*metadata.level()).into(),
        target: metadata.target(),
        message: event_fields.message,
        fields,
    }
}

/// The message and fields recorded from an event or span.
#[derive(Debug, Default)]
struct Recorded {
    message: String,
    fields: Fields,
}

impl Recorded {
    fn put(&mut self, field: &Field, value: impl Into<Value>) {
        self.fields.push((field.name(), value.into()));
    }
}

impl Visit for Recorded {
    fn record_f64(&mut self, field: &Field, value: f64) {
        self.put(field, value);
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.put(field, value);
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.put(field, value);
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.put(field, value);
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.put(field, value);
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        let text = format!("{value:?}");
        if field.name() == "message" {
            self.message = text;
        } else {
            self.put(field, text);
        }
    }
}
