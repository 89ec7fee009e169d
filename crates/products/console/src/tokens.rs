//! Tokens for risky actions. A dry run returns a plan and a token, and the token applies exactly that plan, once.

use std::any::Any;
use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard};

use mainstem_stdx::lock;
use tokio::time::Instant;

use crate::error::ApiError;
use crate::limits::{TOKEN_LIFETIME, TOKENS_MAX};

struct Preview {
    token: String,
    issued: Instant,
    plan: Box<dyn Any + Send>,
}

#[derive(Default)]
pub(crate) struct Tokens(Mutex<VecDeque<Preview>>);

impl Tokens {
    pub(crate) fn issue<Plan: Any + Send>(&self, plan: Plan) -> String {
        let token = uuid::Uuid::new_v4().to_string();
        let mut previews = self.valid();
        if previews.len() == TOKENS_MAX {
            previews.pop_front();
        }
        previews.push_back(Preview {
            token: token.clone(),
            issued: Instant::now(),
            plan: Box::new(plan),
        });
        token
    }

    pub(crate) fn redeem<Plan: Any>(&self, token: &str) -> Result<Plan, ApiError> {
        let mut previews = self.valid();
        let at = previews.iter().position(|preview| preview.token == token);
        let plan = at.and_then(|at| previews.remove(at)?.plan.downcast().ok());
        plan.map(|plan| *plan).ok_or_else(|| {
            ApiError::conflict("The preview has expired, or it was already applied.")
                .remedy("Request a new preview.")
        })
    }

    fn valid(&self) -> MutexGuard<'_, VecDeque<Preview>> {
        let mut previews = lock(&self.0);
        previews.retain(|preview| preview.issued.elapsed() < TOKEN_LIFETIME);
        previews
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_works_once_and_only_for_its_action() {
        let tokens = Tokens::default();
        let token = tokens.issue(7_u8);
        assert_eq!(tokens.redeem::<u8>(&token).unwrap(), 7);
        assert!(tokens.redeem::<u8>(&token).is_err());
        assert!(tokens.redeem::<String>(&tokens.issue(7_u8)).is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn old_tokens_are_evicted_or_expire() {
        let tokens = Tokens::default();
        let all: Vec<String> = (0..=TOKENS_MAX).map(|plan| tokens.issue(plan)).collect();
        assert!(tokens.redeem::<usize>(&all[0]).is_err());
        assert_eq!(tokens.redeem::<usize>(&all[1]).unwrap(), 1);
        tokio::time::advance(TOKEN_LIFETIME).await;
        assert!(tokens.redeem::<usize>(&all[2]).is_err());
    }
}
