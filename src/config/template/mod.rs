//! Expands address templates, such as `{{ GetPrivateIP }}`, to the machine's IP addresses.
//! Templates use the syntax of Go's `text/template` and the functions of go-sockaddr.
//!
//! Pipelines and `range` are supported. Variables, `if` and `with` are not.
//!
//! This module does no I/O: the caller passes in the network interfaces. Each error message is
//! worded to complete a sentence that starts with "KEY = VALUE ".

mod functions;
mod interface;
mod parse;
#[cfg(test)]
mod tests;

pub(super) use interface::{Flags, Interface, is_in};

use functions::call;
use parse::{Node, Pipeline, Term};

/// The result of a pipeline.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Value {
    Text(String),
    Interfaces(Vec<Interface>),
}

/// Expands all templates in a string.
///
/// # Errors
/// What is wrong with a template. It is not an error if no interface matches: the template is then
/// replaced by nothing.
pub(super) fn expand(text: &str, interfaces: &[Interface]) -> Result<String, String> {
    let mut expanded = String::new();
    Expander { interfaces }.nodes(&parse::parse(text)?, None, &mut expanded)?;
    Ok(expanded)
}

struct Expander<'a> {
    interfaces: &'a [Interface],
}

impl Expander<'_> {
    /// Evaluates the parsed template `nodes` and appends the output to `expanded`. `dot` is what
    /// `.` refers to in the template, such as the current item of a `range` loop.
    fn nodes(
        &self,
        nodes: &[Node],
        dot: Option<&Value>,
        expanded: &mut String,
    ) -> Result<(), String> {
        for node in nodes {
            match node {
                Node::Text(text) => expanded.push_str(text),
                Node::Show(pipeline) => match self.pipeline(pipeline, dot)? {
                    Value::Text(text) => expanded.push_str(&text),
                    Value::Interfaces(_) => {
                        let reason = "has a template that returns interfaces; end it with | attr \
                             \"address\"";
                        return Err(reason.to_owned());
                    }
                },
                Node::Each(pipeline, inner) => {
                    let Value::Interfaces(all) = self.pipeline(pipeline, dot)? else {
                        return Err(
                            "has a template whose range is not a list of interfaces".to_owned()
                        );
                    };
                    for one in all {
                        let dot = Value::Interfaces(vec![one]);
                        self.nodes(inner, Some(&dot), expanded)?;
                    }
                }
            }
        }
        Ok(())
    }

    fn pipeline(&self, pipeline: &Pipeline, dot: Option<&Value>) -> Result<Value, String> {
        let mut piped = None;
        for command in pipeline {
            let (first, rest) = command.split_first().ok_or("has an empty template")?;
            let mut args = Vec::new();
            for term in rest {
                args.push(self.term(term, dot)?);
            }
            args.extend(piped.take());
            piped = Some(match first {
                Term::Word(name) => call(name, &args, self.interfaces)?,
                value if args.is_empty() => self.term(value, dot)?,
                _ => return Err("has a template that passes arguments to a value".to_owned()),
            });
        }
        piped.ok_or_else(|| "has an empty template".to_owned())
    }

    fn term(&self, term: &Term, dot: Option<&Value>) -> Result<Value, String> {
        match term {
            Term::Text(text) => Ok(Value::Text(text.clone())),
            Term::Word(name) => call(name, &[], self.interfaces),
            Term::Inner(pipeline) => self.pipeline(pipeline, dot),
            Term::Dot => Ok(dot
                .cloned()
                .unwrap_or_else(|| Value::Interfaces(self.interfaces.to_vec()))),
        }
    }
}
