//! Stores values under small numbers, so that sets of them can be bit sets.
//!
//! A new value goes into the first page that has room, which keeps the numbers dense. An empty page
//! holds no memory, so a few survivors of many values do not keep the memory of all.

use std::collections::BTreeSet;
use std::ops::{Index, IndexMut};

#[derive(Debug)]
pub(super) struct Slab<T> {
    pages: Vec<Page<T>>,
    pages_with_room: BTreeSet<usize>,
}

#[derive(Debug)]
struct Page<T> {
    values: Vec<Option<T>>,
    /// A bit for each position that has a value.
    used: u64,
}

impl<T> Default for Slab<T> {
    fn default() -> Slab<T> {
        Slab { pages: Vec::new(), pages_with_room: BTreeSet::new() }
    }
}

impl<T> Slab<T> {
    /// Returns the value's number.
    pub(super) fn insert(&mut self, value: T) -> u32 {
        let page_number = match self.pages_with_room.first() {
            Some(number) => *number,
            None => self.add_page(),
        };
        let page = &mut self.pages[page_number];
        let position = page.used.trailing_ones() as usize;
        if position == page.values.len() {
            page.values.push(Some(value));
        } else {
            page.values[position] = Some(value);
        }
        page.used |= 1 << position;
        if page.used == u64::MAX {
            self.pages_with_room.pop_first();
        }
        u32::try_from(page_number * PAGE_SIZE + position).expect("memory runs out first")
    }

    pub(super) fn remove(&mut self, number: u32) -> T {
        let page_number = number as usize / PAGE_SIZE;
        let position = number as usize % PAGE_SIZE;
        let page = &mut self.pages[page_number];
        let value = page.values[position].take().expect(IN_USE);
        if page.used == u64::MAX {
            self.pages_with_room.insert(page_number);
        }
        page.used &= !(1 << position);
        // The first page stays, because a single watch often fires and is set again.
        if page.used == 0 && page_number > 0 {
            page.values = Vec::new();
        }
        value
    }

    fn add_page(&mut self) -> usize {
        let number = self.pages.len();
        self.pages.push(Page { values: Vec::new(), used: 0 });
        self.pages_with_room.insert(number);
        number
    }
}

impl<T> Index<u32> for Slab<T> {
    type Output = T;

    fn index(&self, number: u32) -> &T {
        let page = &self.pages[number as usize / PAGE_SIZE];
        page.values[number as usize % PAGE_SIZE].as_ref().expect(IN_USE)
    }
}

impl<T> IndexMut<u32> for Slab<T> {
    fn index_mut(&mut self, number: u32) -> &mut T {
        let page = &mut self.pages[number as usize / PAGE_SIZE];
        page.values[number as usize % PAGE_SIZE].as_mut().expect(IN_USE)
    }
}

const PAGE_SIZE: usize = u64::BITS as usize;
const IN_USE: &str = "a number is used only until its value is removed";
