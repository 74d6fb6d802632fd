//! Expands address templates, such as `{{ GetPrivateIP }}`, to the machine's IP addresses.
//! Templates use the syntax of Go's `text/template` and the functions of go-sockaddr.
//!
//! Pipelines, `range`, `if`, `with` and `else` are supported. Variables are not.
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
use parse::{Keyword, Node, Pipeline, Term};

/// The result of a pipeline.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Value {
    Text(String),
    Interfaces(Vec<Interface>),
}

impl Value {
    /// As in Go, whatever is empty is false.
    const fn is_true(&self) -> bool {
        match self {
            Self::Text(text) => !text.is_empty(),
            Self::Interfaces(list) => !list.is_empty(),
        }
    }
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

/// Whether a template asks for an interface by its name or network, and gets no address. Inside `if`,
/// `with` or `range`, the author has allowed for that.
pub(super) fn lacks_named_interface(text: &str, interfaces: &[Interface]) -> bool {
    let names_interface = |command: &Vec<Term>| match command.as_slice() {
        [Term::Word(function), Term::Text(selector), ..] if function == "include" => {
            matches!(selector.to_lowercase().as_str(), "name" | "network")
        }
        [Term::Word(function), ..] => function.starts_with("GetInterfaceIP"),
        _ => false,
    };
    parse::parse(text).unwrap_or_default().iter().any(|node| {
        let Node::Show(pipeline) = node else {
            return false;
        };
        let value = Expander { interfaces }.pipeline(pipeline, None);
        pipeline.iter().any(names_interface) && value.is_ok_and(|value| !value.is_true())
    })
}

/// What `.` refers to in each run of a block's body.
fn dots(keyword: Keyword, value: Value, dot: Option<&Value>) -> Result<Vec<Option<Value>>, String> {
    Ok(match (keyword, value) {
        (Keyword::Range, Value::Interfaces(all)) => {
            let each = all.into_iter().map(|one| Value::Interfaces(vec![one]));
            each.map(Some).collect()
        }
        (Keyword::Range, Value::Text(_)) => {
            return Err("has a template whose range is not a list of interfaces".to_owned());
        }
        (_, value) if !value.is_true() => Vec::new(),
        (Keyword::If, _) => vec![dot.cloned()],
        (Keyword::With, value) => vec![Some(value)],
    })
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
                Node::Block(keyword, pipeline, body, otherwise) => {
                    let dots = dots(*keyword, self.pipeline(pipeline, dot)?, dot)?;
                    if dots.is_empty() {
                        self.nodes(otherwise, dot, expanded)?;
                    }
                    for dot in dots {
                        self.nodes(body, dot.as_ref(), expanded)?;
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
