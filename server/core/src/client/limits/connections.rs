//! How fast sessions may be opened and resumed (upstream `BlueThrottle`): a bucket of tokens that fills with
//! time. Clients are also refused at random, more often while the bucket is empty, so that it is not always
//! the same clients that wait.

use parking_lot::Mutex;

use crate::time::Instant;

/// `connection_throttle_*`.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct ConnectionRules {
    /// `_tokens`, at least 1: the capacity of the bucket.
    pub tokens: u64,
    /// `_fill_time`, milliseconds, at least 1, and `_fill_count`: the tokens that each such time adds.
    pub fill_ms: u64,
    pub fill_count: u64,
    /// `_freeze_time`, milliseconds between changes of the chance; `None`: no client is refused by chance.
    pub freeze_ms: Option<u64>,
    /// `_drop_increase` and `_drop_decrease`, steps of the chance, 0 to 1.
    pub drop_increase: f64,
    pub drop_decrease: f64,
    /// `_decrease_ratio`: the chance falls while no more than this part of the tokens is missing.
    pub decrease_ratio: f64,
    pub weights: SessionWeights,
}

/// Tokens that a session costs (`_global_session_weight` and so on); 1 each unless `_weight_enabled`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SessionWeights {
    pub global: u64,
    pub local: u64,
    /// A resumed session.
    pub renew: u64,
}

/// The bucket.
#[derive(Debug)]
pub struct ConnectionThrottle {
    rules: ConnectionRules,
    state: Mutex<ThrottleState>,
}

#[derive(Debug)]
struct ThrottleState {
    tokens: u64,
    filled: Instant,
    chance_adjusted: Instant,
    chance: f64,
    /// State of a random generator, which need not be a good one.
    random: u64,
}

impl ConnectionThrottle {
    /// A full bucket; `seed` is that of the random draws.
    pub const fn new(rules: ConnectionRules, seed: u64, now: Instant) -> Self {
        let state = ThrottleState {
            tokens: rules.tokens,
            filled: now,
            chance_adjusted: now,
            chance: 0.0,
            random: seed,
        };
        Self { rules, state: Mutex::new(state) }
    }

    pub(in crate::client) const fn weights(&self) -> SessionWeights {
        self.rules.weights
    }

    /// Takes `tokens` out; false if the client has to come again. Also returns what the bucket lacks to be full.
    pub(in crate::client) fn take(&self, tokens: u64, now: Instant) -> (bool, u64) {
        let (rules, mut state) = (&self.rules, self.state.lock());
        let since_ms = now.ms_since(state.filled);
        if since_ms > rules.fill_ms {
            let more = since_ms.saturating_mul(rules.fill_count) / rules.fill_ms;
            state.tokens = state.tokens.saturating_add(more).min(rules.tokens);
            state.filled = now;
        }

        let passes_draw = rules.freeze_ms.is_none_or(|freeze_ms| state.draw(rules, freeze_ms, now));
        let taken = passes_draw && state.tokens >= tokens;
        if taken {
            state.tokens -= tokens;
        }
        (taken, rules.tokens - state.tokens)
    }

    /// The chance to be turned away, 0 to 1.
    pub fn drop_probability(&self) -> f64 {
        self.state.lock().chance
    }
}

impl ThrottleState {
    /// Adjusts the chance if that is due. False if the client is refused by chance.
    fn draw(&mut self, rules: &ConnectionRules, freeze_ms: u64, now: Instant) -> bool {
        if now.ms_since(self.chance_adjusted) > freeze_ms {
            self.chance_adjusted = now;
            let missing = (rules.tokens - self.tokens) as f64;
            if self.tokens == 0 {
                self.chance = (self.chance + rules.drop_increase).min(1.0);
            } else if missing <= (rules.tokens as f64 * rules.decrease_ratio).round() {
                self.chance = (self.chance - rules.drop_decrease).max(0.0);
            }
        }

        // Knuth's generator; its upper bits are the good ones.
        self.random =
            self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.random >> 11) as f64 / (1u64 << 53) as f64 >= self.chance
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RULES: ConnectionRules = ConnectionRules {
        tokens: 3,
        fill_ms: 10,
        fill_count: 1,
        freeze_ms: None,
        drop_increase: 0.02,
        drop_decrease: 0.002,
        decrease_ratio: 0.0,
        weights: SessionWeights { global: 1, local: 1, renew: 1 },
    };

    fn at(ms: u64) -> Instant {
        Instant(0).plus_ms(ms)
    }

    fn taken(throttle: &ConnectionThrottle, ms: u64, tries: usize) -> usize {
        (0..tries).filter(|_| throttle.take(1, at(ms)).0).count()
    }

    /// The numbers of upstream's `BlueThrottleTest`: a burst, then as many as time brings.
    #[test]
    fn a_burst_is_let_in_and_then_as_many_as_time_brings() {
        let throttle = ConnectionThrottle::new(RULES, 1, at(0));
        assert_eq!(taken(&throttle, 0, 5), 3);
        assert_eq!(taken(&throttle, 5, 5), 0);
        assert_eq!(taken(&throttle, 20, 5), 2);
        assert_eq!(taken(&throttle, 10_000, 5), 3, "it holds no more than its tokens");
        assert_eq!(throttle.take(1, at(10_000)), (false, 3));
        assert_eq!(throttle.take(2, at(10_011)), (false, 2), "a session may cost more than there is");
    }

    #[test]
    fn the_chance_to_be_turned_away_follows_the_load() {
        let rules = ConnectionRules {
            tokens: 10,
            fill_count: 10,
            fill_ms: 100,
            freeze_ms: Some(0),
            drop_increase: 0.1,
            drop_decrease: 0.1,
            decrease_ratio: 0.5,
            ..RULES
        };
        let throttle = ConnectionThrottle::new(rules, 7, at(0));
        let mut under_load = 0;
        for ms in 0..2_000 {
            under_load += taken(&throttle, ms, 1);
        }
        let peak = throttle.drop_probability();
        assert!(peak > 0.3, "{peak}");
        // 10 each 100 ms, and never more.
        assert!((120..=210).contains(&under_load), "{under_load}");
        for second in 3..40 {
            taken(&throttle, second * 1_000, 1);
        }
        assert!(throttle.drop_probability() < 0.01);
    }
}
