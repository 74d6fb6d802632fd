//! Parses a `?filter` expression. `not` binds tightest, then `and`, then `or`.

use std::iter::Peekable;
use std::vec::IntoIter;

use regex_lite::{Regex, RegexBuilder};

use super::lexer::Token;
use super::matching::Condition;
use super::{
    DEPTH_MAX, Expression, FilterError, GROUPS_MAX, PATTERN_BYTES_MAX, PATTERNS_MAX, Test,
};

/// Parses the tokens as one expression, and rejects trailing tokens.
pub(super) fn parse(tokens: Vec<Token>) -> Result<Expression, FilterError> {
    let patterns = tokens.iter().filter(|token| is_keyword(token, "matches"));
    let patterns = patterns.count();
    if patterns > PATTERNS_MAX {
        return Err(FilterError::Patterns(patterns));
    }
    let mut parser = Parser {
        tokens: tokens.into_iter().peekable(),
    };
    let expression = parser.any(0)?;
    match parser.tokens.next() {
        None => Ok(expression),
        Some(token) => Err(unexpected("`and`, `or` or the end", Some(&token))),
    }
}

struct Parser {
    tokens: Peekable<IntoIter<Token>>,
}

impl Parser {
    fn any(&mut self, depth: usize) -> Result<Expression, FilterError> {
        let mut parts = vec![self.all(depth)?];
        while self.take_keyword("or") {
            parts.push(self.all(depth)?);
        }
        Ok(Expression::Any(parts))
    }

    fn all(&mut self, depth: usize) -> Result<Expression, FilterError> {
        let mut parts = vec![self.one(depth)?];
        while self.take_keyword("and") {
            parts.push(self.one(depth)?);
        }
        Ok(Expression::All(parts))
    }

    fn one(&mut self, depth: usize) -> Result<Expression, FilterError> {
        if depth > DEPTH_MAX {
            return Err(FilterError::Deep);
        }
        if self.take_keyword("not") {
            return Ok(Expression::Not(Box::new(self.one(depth + 1)?)));
        }
        if self.tokens.next_if_eq(&Token::Open).is_none() {
            return self.matching().map(Expression::Match);
        }
        let inner = self.any(depth + 1)?;
        self.expect(&Token::Close, "`)`")?;
        Ok(inner)
    }

    /// Parses one comparison, such as `Name == web` or `primary in Tags`.
    fn matching(&mut self) -> Result<Condition, FilterError> {
        let first = self.tokens.next();
        let mut selector = match &first {
            Some(Token::Bare(_) | Token::Quoted(_)) => self.selector(first.clone())?,
            other => return Err(unexpected("a selector", other.as_ref())),
        };
        let (test, is_negated) = if self.tokens.next_if_eq(&Token::Equal).is_some() {
            (Test::Equals(self.value()?), false)
        } else if self.tokens.next_if_eq(&Token::NotEqual).is_some() {
            (Test::Equals(self.value()?), true)
        } else if self.take_keyword("is") {
            let is_negated = self.take_keyword("not");
            self.expect_keyword("empty")?;
            (Test::IsEmpty, is_negated)
        } else {
            let is_negated = self.take_keyword("not");
            let test = if self.take_keyword("contains") {
                Test::Contains(self.value()?)
            } else if self.take_keyword("matches") {
                Test::Matches(self.pattern()?)
            } else {
                // The expression has the form `value in Field`. The value has been read; the field
                // comes next.
                self.expect_keyword("in")?;
                let field = self.tokens.next();
                selector = self.selector(field)?;
                Test::Contains(text_of(first)?)
            };
            (test, is_negated)
        };
        Ok(Condition::new(selector, test, is_negated))
    }

    /// Parses a selector such as `a["b"].c`. The selector's first token has already been consumed.
    fn selector(&mut self, first: Option<Token>) -> Result<Vec<String>, FilterError> {
        let text = text_of(first)?;
        let mut names: Vec<String> = text.split('.').map(str::to_owned).collect();
        while self.tokens.next_if_eq(&Token::OpenIndex).is_some() {
            names.push(self.value()?);
            self.expect(&Token::CloseIndex, "`]`")?;
            let continues = |token: &Token| matches!(token, Token::Bare(it) if it.starts_with('.'));
            if let Some(Token::Bare(rest)) = self.tokens.next_if(continues) {
                names.extend(rest.split('.').skip(1).map(str::to_owned));
            }
        }
        Ok(names)
    }

    fn value(&mut self) -> Result<String, FilterError> {
        text_of(self.tokens.next())
    }

    fn take_keyword(&mut self, keyword: &str) -> bool {
        self.tokens
            .next_if(|token| is_keyword(token, keyword))
            .is_some()
    }

    /// Compiles a regular expression, with a limit on the compiled size. Even a short pattern such
    /// as `a{60000}` can compile to a huge automaton.
    fn pattern(&mut self) -> Result<Regex, FilterError> {
        let pattern = self.value()?;
        let mut builder = RegexBuilder::new(&pattern);
        let compiled = builder.size_limit(PATTERN_BYTES_MAX).build();
        match compiled {
            Ok(compiled) if compiled.captures_len() > GROUPS_MAX => Err(FilterError::Pattern {
                pattern,
                why: format!("more than {GROUPS_MAX} groups; use (?:...) instead"),
            }),
            Ok(compiled) => Ok(compiled),
            Err(error) => Err(FilterError::Pattern {
                pattern,
                why: error.to_string(),
            }),
        }
    }

    fn expect_keyword(&mut self, keyword: &'static str) -> Result<(), FilterError> {
        if self.take_keyword(keyword) {
            return Ok(());
        }
        let expected = match keyword {
            "empty" => "`empty` or `not empty`",
            _ => "an operator: `==`, `!=`, `in`, `contains`, `is empty`, `matches`, or a negation",
        };
        Err(unexpected(expected, self.tokens.peek()))
    }

    fn expect(&mut self, token: &Token, expected: &'static str) -> Result<(), FilterError> {
        match self.tokens.next() {
            Some(found) if found == *token => Ok(()),
            other => Err(unexpected(expected, other.as_ref())),
        }
    }
}

fn text_of(token: Option<Token>) -> Result<String, FilterError> {
    match token {
        Some(Token::Quoted(text) | Token::Bare(text)) => Ok(text),
        other => Err(unexpected("a value", other.as_ref())),
    }
}

fn is_keyword(token: &Token, keyword: &str) -> bool {
    matches!(token, Token::Bare(text) if text == keyword)
}

fn unexpected(expected: &'static str, found: Option<&Token>) -> FilterError {
    FilterError::Unexpected {
        expected,
        found: Token::shown(found),
    }
}
