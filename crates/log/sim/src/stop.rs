//! Why a step didn't finish.

use std::fmt::Display;

#[derive(Debug)]
pub(crate) enum Stop {
    /// The disk failed. That is a power cut if one was planned, and else a violation.
    Disk(String),
    /// The process ends of its own accord.
    Exit(&'static str),
    Violation(String),
}

impl Display for Stop {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Disk(what) | Self::Violation(what) => f.write_str(what),
            Self::Exit(why) => f.write_str(why),
        }
    }
}

impl Stop {
    pub(crate) fn disk(cause: impl Display) -> Self {
        Self::Disk(cause.to_string())
    }

    pub(crate) fn violation(cause: impl Display) -> Self {
        Self::Violation(cause.to_string())
    }
}

macro_rules! ensure {
    ($holds:expr, $($text:tt)+) => {
        if !$holds {
            return Err($crate::stop::Stop::Violation(format!($($text)+)));
        }
    };
}
pub(crate) use ensure;
