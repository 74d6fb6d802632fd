//! Numbers as HCL 1 and JSON write them.

use super::Tree;

/// Parses an HCL 1 number, such as `10`, `0x1f`, `017` (octal), `1.5` or `1e3`. Each form may have
/// a minus sign.
pub(super) fn parse_hcl(text: &str) -> Option<Tree> {
    let (sign, digits) = match text.strip_prefix('-') {
        Some(digits) => ("-", digits),
        None => ("", text),
    };
    if let Some(hex) = digits
        .strip_prefix("0x")
        .or_else(|| digits.strip_prefix("0X"))
    {
        return parse_radix(sign, hex, 16);
    }
    if digits.len() > 1 && digits.starts_with('0') && is_digits(digits) {
        return parse_radix(sign, digits, 8);
    }
    if is_digits(digits) {
        return text.parse().ok().map(Tree::Integer);
    }
    parse_float(text)
}

/// Converts a valid JSON number. Numbers that do not fit into 64 bits become floats.
pub(super) fn parse_json(text: &str) -> Option<Tree> {
    match text.parse() {
        Ok(number) => Some(Tree::Integer(number)),
        Err(_too_big_or_fraction) => parse_float(text),
    }
}

fn parse_radix(sign: &str, digits: &str, radix: u32) -> Option<Tree> {
    if !digits.chars().all(|c| c.is_digit(radix)) {
        return None;
    }
    i64::from_str_radix(&format!("{sign}{digits}"), radix)
        .ok()
        .map(Tree::Integer)
}

/// Parses `digits[.digits][e[+-]digits]`. Other forms that Rust accepts (`inf`, `1.`, `.5`) are
/// refused.
fn parse_float(text: &str) -> Option<Tree> {
    let digits = text.strip_prefix('-').unwrap_or(text);
    // Rust would also accept `.5`, `5.` and `inf`.
    let mantissa = digits.split(['e', 'E']).next()?;
    if !mantissa.split('.').all(is_digits) {
        return None;
    }
    let number: f64 = text.parse().ok()?;
    number.is_finite().then_some(Tree::Float(number))
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit())
}
