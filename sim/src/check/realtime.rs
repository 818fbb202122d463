//! Real-time order in O(n log n): the greatest number known before a moment, and the least known after it, each with the
//! operation that showed it.

use crate::record::history::Operation;

/// A number that an operation shows, at the moment at which it counts.
#[derive(Debug, Clone, Copy)]
pub(super) struct ObservedNumber<'a> {
    pub moment: u64,
    pub number: u64,
    pub by: &'a Operation,
}

/// Finds the greatest number that was shown before a moment.
pub(super) struct GreatestBefore<'a>(Vec<ObservedNumber<'a>>);

impl<'a> GreatestBefore<'a> {
    /// `moment` is an operation's end.
    pub fn new(observed: impl IntoIterator<Item = ObservedNumber<'a>>) -> Self {
        let mut observed: Vec<ObservedNumber<'a>> = observed.into_iter().collect();
        observed.sort_by_key(|observed| observed.moment);
        // Turn the list into a running maximum.
        for i in 1..observed.len() {
            if observed[i].number < observed[i - 1].number {
                observed[i] = ObservedNumber { moment: observed[i].moment, ..observed[i - 1] };
            }
        }
        GreatestBefore(observed)
    }

    /// The greatest number shown strictly before `moment`.
    pub fn before(&self, moment: u64) -> Option<ObservedNumber<'a>> {
        let count = self.0.partition_point(|observed| observed.moment < moment);
        count.checked_sub(1).map(|last| self.0[last])
    }
}

/// Finds the least number that was shown after a moment.
pub(super) struct LeastAfter<'a>(Vec<ObservedNumber<'a>>);

impl<'a> LeastAfter<'a> {
    /// `moment` is an operation's start.
    pub fn new(observed: impl IntoIterator<Item = ObservedNumber<'a>>) -> Self {
        let mut observed: Vec<ObservedNumber<'a>> = observed.into_iter().collect();
        observed.sort_by_key(|observed| observed.moment);
        // Turn the list into a running minimum, from its end.
        for i in (1..observed.len()).rev() {
            if observed[i].number < observed[i - 1].number {
                observed[i - 1] = ObservedNumber { moment: observed[i - 1].moment, ..observed[i] };
            }
        }
        LeastAfter(observed)
    }

    /// The least number shown strictly after `moment`.
    pub fn after(&self, moment: u64) -> Option<ObservedNumber<'a>> {
        self.0.get(self.0.partition_point(|observed| observed.moment <= moment)).copied()
    }
}
