//! Reads numbers as spreadsheets and banks write them. Example: `(€1.200,50)` is -1200.50.

use std::borrow::Cow;

use mainstem_stdx::cell::{is_digits, is_long_integer, is_number};

const CURRENCIES: [char; 8] = ['$', '€', '£', '¥', '₹', '₩', '₽', '₺'];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DecimalMark {
    Point,
    Comma,
}

/// How the numbers of a column are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Notation {
    /// `None` while no cell has had one.
    pub(super) mark: Option<DecimalMark>,
    /// False if a cell with a decimal point must be a number of JSON.
    pub(super) is_formatted: bool,
    currency: Option<char>,
    /// The most digits that a cell has after its decimal mark.
    places: usize,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Misreading {
    NoNumber,
    /// Example: `1.200`.
    Ambiguous,
}

/// A JSON number, and the currency that its cell has.
struct Amount<'a>(Cow<'a, str>, Option<char>);

fn amount(cell: &str, mark: DecimalMark) -> Option<Amount<'_>> {
    if mark == DecimalMark::Point && is_number(cell) {
        return Some(Amount(cell.into(), None));
    }
    let currency = cell.chars().find(|it| CURRENCIES.contains(it));
    let start = cell.find(|it: char| it.is_ascii_digit())?;
    let end = cell.rfind(|it: char| it.is_ascii_digit())? + 1;
    let around = format!("{}0{}", &cell[..start], &cell[end..]);
    let around = around.replacen(|it| Some(it) == currency, "", 1);
    let mut number = match &*around.replace(char::is_whitespace, "") {
        "0" | "+0" => String::new(),
        "-0" | "−0" | "0-" | "(0)" => "-".to_owned(),
        _ => return None,
    };
    let (point, separator) = match mark {
        DecimalMark::Point => ('.', ','),
        DecimalMark::Comma => (',', '.'),
    };
    let digits = &cell[start..end];
    let (whole, fraction) = digits.split_at(digits.find(point).unwrap_or(digits.len()));
    let mut groups = whole.split([separator, '\'', '’', ' ', '\u{a0}', '\u{202f}']);
    let first = groups.next()?;
    number.push_str(first);
    for group in groups {
        if first.len() > 3 || group.len() != 3 || !is_digits(group) {
            return None;
        }
        number.push_str(group);
    }
    number.push_str(&fraction.replacen(point, ".", 1));
    is_number(&number).then_some(Amount(number.into(), currency))
}

impl Notation {
    pub(super) fn plain(mark: Option<DecimalMark>) -> Self {
        Self {
            mark,
            is_formatted: false,
            currency: None,
            places: 0,
        }
    }

    /// True for cells such as `$5`, `9,5` and `9.50`, whose sums must be exact.
    pub(super) fn has_amounts(self) -> bool {
        self.currency.is_some() || self.places == 2 || (self.is_formatted && self.places > 0)
    }

    /// The notation in which all these cells are numbers with this mark.
    pub(super) fn of(cells: &[&str], mark: DecimalMark) -> Option<Self> {
        let (mut notation, mut is_amount) = (Self::plain(Some(mark)), false);
        for cell in cells {
            let Amount(number, currency) = amount(cell, mark)?;
            let is_mixed = currency.is_some_and(|it| *notation.currency.get_or_insert(it) != it);
            if is_mixed || is_long_integer(&number) {
                return None;
            }
            notation.is_formatted |= number != *cell;
            let places = number.split_once('.').map_or(0, |it| it.1.len());
            notation.places = notation.places.max(places);
            is_amount |=
                currency.is_some() || cell.contains(['.', ',']) || cell.starts_with(['-', '−']);
        }
        // Phone numbers have a plus, brackets and spaces too.
        (is_amount || !notation.is_formatted).then_some(notation)
    }

    /// The JSON number in a cell that has no spaces around it. The first cell with a decimal mark decides it for the column.
    pub(super) fn read<'a>(&mut self, cell: &'a str) -> Result<Cow<'a, str>, Misreading> {
        let marks = [DecimalMark::Point, DecimalMark::Comma];
        if self.mark.is_none() && cell.contains(['.', ',']) {
            self.mark = match marks.map(|it| amount(cell, it).is_some()) {
                [true, true] => return Err(Misreading::Ambiguous),
                [false, true] => Some(DecimalMark::Comma),
                _ => Some(DecimalMark::Point),
            };
        }
        let mark = self.mark.unwrap_or(DecimalMark::Point);
        let Amount(number, currency) = amount(cell, mark).ok_or(Misreading::NoNumber)?;
        let is_plain = mark == DecimalMark::Comma || number == cell;
        let is_own = currency.is_none_or(|it| *self.currency.get_or_insert(it) == it);
        match is_own && (is_plain || self.is_formatted) {
            true => Ok(number),
            false => Err(Misreading::NoNumber),
        }
    }
}

/// True if the cell is a number in some notation.
pub(super) fn is_any_number(cell: &str, marks: &[DecimalMark]) -> bool {
    marks.iter().any(|it| Notation::of(&[cell], *it).is_some())
}
