//! Doubles as text, in MySQL's choice of plain or scientific notation.

/// Returns the shortest text that is read back as the same double.
pub(super) fn shortest(double: f64) -> String {
    let size = double.abs();
    if size != 0.0 && !(1e-15..1e15).contains(&size) && (size < 1.0 || size.fract() == 0.0) {
        return format!("{double:e}");
    }
    let text = double.to_string();
    // Of two texts that are equally near, MySQL takes the even one. Only those of 16 digits or more can tie.
    let point = text.find('.').filter(|_| text.len() > 16);
    let even = point.map(|at| format!("{double:.*}", text.len() - at - 1));
    even.filter(|it| it.parse() == Ok(double)).unwrap_or(text)
}

/// Returns a double with as many digits as fit into `width` characters; `None` if not even its magnitude does.
pub fn fitted(double: f64, width: usize) -> Option<String> {
    let text = shortest(double);
    if text.len() <= width {
        return Some(text);
    }
    let rounded = |digits: usize| format!("{double:.digits$e}").parse::<f64>().ok();
    let candidates = || (0..17).rev().filter_map(rounded).filter(|it| it.is_finite());
    let fits = |text: &String| text.len() <= width;
    let plain = || candidates().map(|it| it.to_string()).find(fits);
    let scientific = || candidates().map(|it| format!("{it:e}")).find(fits);
    let whole = || Some(format!("{double:.0}")).filter(fits);
    // An exponent takes less room than three leading zeros.
    (1e-3..1e15).contains(&double.abs()).then(plain).flatten().or_else(scientific).or_else(whole)
}
