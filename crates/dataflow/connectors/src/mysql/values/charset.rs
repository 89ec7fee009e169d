//! Decodes the server's character sets. The binlog has text as the column stores it.

use std::borrow::Cow;

use encoding_rs as web;

/// Pairs of code points: what the web's standard makes of a character, and what the server does.
type Corrections = &'static [(u32, u32)];

/// The first applies only to `sjis`.
const JIS: Corrections = &[
    (0xff3c, 0x5c),
    (0xff5e, 0x301c),
    (0x2225, 0x2016),
    (0xff0d, 0x2212),
    (0xffe0, 0xa2),
    (0xffe1, 0xa3),
    (0xffe2, 0xac),
];
const BIG5: Corrections = &[
    (0x2027, 0x2022),
    (0xfe51, 0xff64),
    (0xaf, 0x203e),
    (0xff5e, 0x223c),
    (0x2295, 0x2641),
    (0x2299, 0x2609),
    (0x2215, 0xff0f),
    (0xfe68, 0xff3c),
    (0xffe5, 0xa5),
    (0xffe0, 0xa2),
    (0xffe1, 0xa3),
];

#[derive(Clone, Copy)]
pub enum Charset {
    Utf8,
    Utf32,
    Web(&'static web::Encoding, Corrections),
    /// The web has only the variant of Windows, which replaces the control characters from 0x80 to 0x9f.
    WithControls(&'static web::Encoding),
    /// Only its ASCII is known.
    Other,
}

impl Charset {
    /// `None` if not even ASCII is safe.
    pub fn named(name: &str) -> Option<Self> {
        let encoding = match name {
            "utf8" | "utf8mb3" | "utf8mb4" | "binary" => return Some(Self::Utf8),
            "utf32" => return Some(Self::Utf32),
            "swe7" => return None,
            "ucs2" | "utf16" => web::UTF_16BE,
            "utf16le" => web::UTF_16LE,
            "latin1" => web::WINDOWS_1252,
            "latin2" => web::ISO_8859_2,
            "latin5" => return Some(Self::WithControls(web::WINDOWS_1254)),
            "latin7" => web::ISO_8859_13,
            "greek" => web::ISO_8859_7,
            "hebrew" => web::ISO_8859_8,
            "tis620" => return Some(Self::WithControls(web::WINDOWS_874)),
            "cp866" => web::IBM866,
            "cp1250" => web::WINDOWS_1250,
            "cp1251" => web::WINDOWS_1251,
            "cp1256" => web::WINDOWS_1256,
            "cp1257" => web::WINDOWS_1257,
            "koi8r" => web::KOI8_R,
            "koi8u" => web::KOI8_U,
            "macroman" => web::MACINTOSH,
            "sjis" | "cp932" => web::SHIFT_JIS,
            "ujis" | "eucjpms" => web::EUC_JP,
            "euckr" => web::EUC_KR,
            "gb2312" | "gbk" | "gb18030" => web::GB18030,
            "big5" => web::BIG5,
            _ => return Some(Self::Other),
        };
        let corrections: Corrections = match name {
            "greek" => &[(0x2018, 0x2bd), (0x2019, 0x2bc)],
            "hebrew" => &[(0xaf, 0x203e)],
            "cp866" => &[(0x2116, 0x207f), (0xa4, 0xb2)],
            "koi8u" => &[(0x2219, 0x2022), (0x45e, 0x255d), (0x40e, 0x256c)],
            "sjis" => JIS,
            "ujis" => &JIS[1..],
            "eucjpms" => &[(0xa6, 0xffe4)],
            "gb2312" => &[(0xb7, 0x30fb), (0x2014, 0x2015)],
            "big5" => BIG5,
            _ => &[],
        };
        Some(Self::Web(encoding, corrections))
    }

    pub fn decode(self, bytes: Cow<[u8]>) -> Option<String> {
        match self {
            Self::Other if !bytes.is_ascii() => None,
            Self::Utf8 | Self::Other => String::from_utf8(bytes.into_owned()).ok(),
            Self::Utf32 => bytes
                .chunks(4)
                .map(|unit| char::from_u32(u32::from_be_bytes(unit.try_into().ok()?)))
                .collect(),
            Self::WithControls(encoding) => {
                let text = encoding.decode_without_bom_handling_and_without_replacement(&bytes)?;
                Some(
                    text.chars()
                        .zip(&*bytes)
                        .map(|(c, &byte)| if byte < 0xa0 { byte.into() } else { c })
                        .collect(),
                )
            }
            Self::Web(encoding, _) if encoding == web::BIG5 && has_big5_extension(&bytes) => None,
            Self::Web(encoding, corrections) => {
                let text = encoding.decode_without_bom_handling_and_without_replacement(&bytes)?;
                let correct = |c: char| {
                    corrections
                        .iter()
                        .find(|pair| pair.0 == u32::from(c))
                        .and_then(|pair| char::from_u32(pair.1))
                        .unwrap_or(c)
                };
                Some(if corrections.is_empty() {
                    text.into_owned()
                } else {
                    text.chars().map(correct).collect()
                })
            }
        }
    }
}

/// `None` if the character set lacks one of the characters.
pub fn decode_text(charset: &str, bytes: &[u8]) -> Option<String> {
    Charset::named(charset)?.decode(bytes.into())
}

/// Vendors disagree on the rows with kana, Cyrillic and circled numbers.
fn has_big5_extension(bytes: &[u8]) -> bool {
    let mut bytes = bytes.iter();
    while let Some(lead) = bytes.find(|byte| !byte.is_ascii()) {
        if matches!(
            (lead, bytes.next()),
            (0xc6, Some(0xa1..)) | (0xc7 | 0xc8, _)
        ) {
            return true;
        }
    }
    false
}
