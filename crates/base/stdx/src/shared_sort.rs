//! A stable sort whose code all callers share. The standard one compiles about 15 KiB again for each type and closure.
//!
//! It calls the comparison through a pointer, so use the standard one in a loop over records.

use std::cmp::Ordering;

pub trait SharedSort<T> {
    fn shared_sort_by(&mut self, compare: impl Fn(&T, &T) -> Ordering);

    fn shared_sort_by_key<K: Ord>(&mut self, key: impl Fn(&T) -> K) {
        self.shared_sort_by(|left, right| key(left).cmp(&key(right)));
    }

    fn shared_sort(&mut self)
    where
        T: Ord,
    {
        self.shared_sort_by(T::cmp);
    }
}

impl<T> SharedSort<T> for [T] {
    fn shared_sort_by(&mut self, compare: impl Fn(&T, &T) -> Ordering) {
        let order = sorted_indexes(self.len(), &|left, right| {
            compare(&self[left], &self[right])
        });
        permute(order, &mut |left, right| self.swap(left, right));
    }
}

fn sorted_indexes(count: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<usize> {
    let mut order = Vec::from_iter(0..count);
    order.sort_by(|left, right| compare(*left, *right));
    order
}

/// Moves the item at `order[at]` to `at`, one cycle after the other.
fn permute(mut order: Vec<usize>, swap: &mut dyn FnMut(usize, usize)) {
    for start in 0..order.len() {
        let mut at = start;
        loop {
            let from = std::mem::replace(&mut order[at], at);
            if from == start {
                break;
            }
            swap(at, from);
            at = from;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_equals_the_standard_stable_sort() {
        for count in 0..=5 {
            for digits in 0..5_u32.pow(count) {
                let items = Vec::from_iter((0..count).map(|at| (digits / 5_u32.pow(at) % 5, at)));
                let (mut ours, mut theirs) = (items.clone(), items);
                ours.shared_sort_by_key(|it| it.0);
                theirs.sort_by_key(|it| it.0);
                assert_eq!(ours, theirs);
            }
        }
    }
}
