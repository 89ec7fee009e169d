//! The errors of model servers whose status alone would blame the wrong party. No I/O.
//!
//! Only the presets for models use this. Any other response keeps the meaning of its status.

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;

use crate::verdict::KnownError;

/// OpenAI's codes for a request that no row could make valid.
const BAD_OPTION: [&str; 4] = [
    "model_not_found",
    "unknown_parameter",
    "unsupported_parameter",
    "unsupported_value",
];

#[derive(Default, Deserialize)]
#[serde(default)]
struct Body {
    error: Value,
    choices: Option<Vec<IgnoredAny>>,
    data: Option<Vec<IgnoredAny>>,
}

pub(super) fn recognize(status: u16, bytes: &[u8]) -> Option<KnownError> {
    let Body {
        error,
        choices,
        data,
    } = serde_json::from_slice(bytes).unwrap_or_default();
    let has_results = [choices, data].iter().flatten().any(|it| !it.is_empty());
    // OpenRouter sends 200 once a model has started, and puts the status of a later error into the body.
    let inner = error["code"].as_u64().and_then(|it| u16::try_from(it).ok());
    let inner = inner.filter(|it| status == 200 && !has_results && (400..600).contains(it));
    let has = |text| String::from_utf8_lossy(bytes).contains(text);
    Some(match inner.unwrap_or(status) {
        400 if BAD_OPTION.iter().any(|it| error["code"] == *it)
            || has("is not a valid model ID") =>
        {
            KnownError::Fatal(
                "correct the function's options; if the model rejects max.tokens, put max_completion_tokens into request.fields",
            )
        }
        402 => KnownError::Retry("add credit to the account"),
        403 if !error["metadata"]["flagged_input"].is_null() => {
            KnownError::Refused("its moderation has flagged the text")
        }
        // The request alone exceeds the tokens of a minute, so no wait would help.
        429 if has("Request too large") => KnownError::Refused("the text exceeds the rate limit"),
        // llama.cpp's error for a text that is too long for its model.
        500 if has("is too large to process") => KnownError::Refused("the text is too long"),
        _ => KnownError::Status(inner?),
    })
}
