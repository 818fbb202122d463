//! Random choices.

pub trait Choose {
    fn below(&self, bound: u64) -> u64;

    fn chance(&self, percent: u64) -> bool {
        self.below(100) < percent
    }

    fn pick<T: Copy>(&self, among: &[T]) -> T {
        among[self.below(among.len() as u64) as usize]
    }
}
