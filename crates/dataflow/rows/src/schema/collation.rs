//! What the name of a collation says, in the spellings of PostgreSQL, ICU and MySQL.

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Collation {
    pub weights: Weights,
    /// True if texts with equal weights are equal. Otherwise their bytes break the tie.
    pub is_loose: bool,
    /// True if spaces at the end don't count, which MySQL calls `PAD SPACE`.
    pub ignores_padding: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Weights {
    Bytes,
    /// MySQL's `general_ci`: each character counts as its capital without accents.
    General,
    /// MySQL's `latin1_swedish_ci`: the same, but with Å, Ä and Ö after Z.
    Swedish,
    /// The Unicode Collation Algorithm. The locale is a tag of BCP 47.
    Unicode {
        locale: String,
        strength: Strength,
    },
}

/// The finest difference that counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Strength {
    Letter,
    Accent,
    Case,
}

/// The languages in MySQL's names that have an order of their own.
const LANGUAGES: [(&str, &str); 20] = [
    ("croatian", "hr"),
    ("czech", "cs"),
    ("danish", "da"),
    ("de_pb", "de-u-co-phonebk"),
    ("es_trad", "es-u-co-trad"),
    ("esperanto", "eo"),
    ("estonian", "et"),
    ("german2", "de-u-co-phonebk"),
    ("hungarian", "hu"),
    ("icelandic", "is"),
    ("latvian", "lv"),
    ("lithuanian", "lt"),
    ("polish", "pl"),
    ("romanian", "ro"),
    ("slovak", "sk"),
    ("slovenian", "sl"),
    ("spanish", "es"),
    ("spanish2", "es-u-co-trad"),
    ("swedish", "sv"),
    ("turkish", "tr"),
];

impl Collation {
    /// Examples: `C`, `en_US.UTF-8`, `de-x-icu`, `und-u-ks-level2` and `utf8mb4_0900_ai_ci`. `None` for an unknown name.
    pub fn named(name: &str) -> Option<Self> {
        let exact = |weights| Self {
            weights,
            is_loose: false,
            ignores_padding: false,
        };
        let name = name.split(['.', '@']).next()?.to_ascii_lowercase();
        if let "c" | "posix" | "ucs_basic" | "pg_c_utf8" | "pg_unicode_fast" | "binary" = &*name {
            return Some(exact(Weights::Bytes));
        }
        if name.ends_with("_bin") || name.ends_with("_ci") || name.ends_with("_cs") {
            return Some(Self::of_mysql(&name));
        }
        let locale = match &*name {
            "unicode" => "und".to_owned(),
            tag => tag.trim_end_matches("-x-icu").replace('_', "-"),
        };
        let is_part = |it: &str| !it.is_empty() && it.bytes().all(|it| it.is_ascii_alphanumeric());
        if !matches!(locale.split('-').next()?.len(), 2 | 3) || !locale.split('-').all(is_part) {
            return None;
        }
        let level = locale.split_once("-ks-level").map(|it| it.1.as_bytes());
        let strength = match level {
            Some([b'1', ..]) => Strength::Letter,
            Some([b'2', ..]) => Strength::Accent,
            _ => Strength::Case,
        };
        Some(Self {
            is_loose: level.is_some(),
            ..exact(Weights::Unicode { locale, strength })
        })
    }

    fn of_mysql(name: &str) -> Self {
        let has = |part: &str| name.contains(&format!("_{part}_"));
        let ignores_padding = !has("nopad") && !has("0900");
        let strength = match name.ends_with("_cs") {
            true => Strength::Case,
            false if has("as") => Strength::Accent,
            false => Strength::Letter,
        };
        let weights = if name.ends_with("_bin") {
            Weights::Bytes
        } else if name.starts_with("latin1_swedish") {
            Weights::Swedish
        } else if has("general") && !name.starts_with("latin") && strength == Strength::Letter {
            Weights::General
        } else {
            let known = LANGUAGES.iter().find(|it| has(it.0)).map(|it| it.1);
            let code = name.split('_').nth(1).filter(|it| it.len() == 2);
            let locale = known.or(code.filter(|_| has("0900"))).unwrap_or("und");
            let keeps_accents = name.starts_with("latin1_general") && strength == Strength::Letter;
            Weights::Unicode {
                locale: locale.to_owned(),
                strength: match keeps_accents {
                    true => Strength::Accent,
                    false => strength,
                },
            }
        };
        Self {
            is_loose: ignores_padding || weights != Weights::Bytes,
            weights,
            ignores_padding,
        }
    }

    /// True if texts compare as their bytes do.
    pub fn is_bytes(&self) -> bool {
        self.weights == Weights::Bytes && !self.is_loose
    }

    /// The finest difference that makes two texts unequal.
    pub fn strength(&self) -> Strength {
        match self.weights {
            Weights::General | Weights::Swedish => Strength::Letter,
            Weights::Unicode { strength, .. } if self.is_loose => strength,
            Weights::Unicode { .. } | Weights::Bytes => Strength::Case,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Strength::{Accent, Case, Letter};
    use super::*;

    #[test]
    fn names_say_what_counts() {
        for (name, wanted) in [
            ("C.UTF-8", Some((Case, false, false))),
            ("en_US.UTF-8", Some((Case, false, false))),
            ("de-DE-x-icu", Some((Case, false, false))),
            ("und-u-ks-level2", Some((Accent, true, false))),
            ("utf8mb4_general_ci", Some((Letter, true, true))),
            ("utf8mb4_0900_as_ci", Some((Accent, true, false))),
            ("utf8mb4_bin", Some((Case, true, true))),
            ("utf8mb4_nopad_bin", Some((Case, false, false))),
            ("nonsense", None),
            ("", None),
        ] {
            let found = Collation::named(name);
            let found = found.map(|it| (it.strength(), it.is_loose, it.ignores_padding));
            assert_eq!(found, wanted, "{name}");
        }
    }
}
