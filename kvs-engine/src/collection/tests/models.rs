//! Runs random operations on each type and on a model, while the collection grows over many pages and shrinks again.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::ops::Range;

use super::store::{KEY, Store};
use crate::collection::{Hash, List, Retire, Set, SortedSet, Stream, copy, rename};
use crate::error::{Error, Result};
use crate::execution::draft::{Draft, Writing};
use crate::execution::program::Program as _;
use crate::pages::head::Head;

const UNDONE: Error = Error::wrong_value("undone");

/// Chooses positions and elements.
struct Random(kvs_testing::Random);

impl Random {
    fn below(&mut self, limit: usize) -> usize {
        self.0.index(limit)
    }

    /// One of 3,000 elements. Their lengths lie on both sides of each limit, and they contain the marks of the format.
    fn bytes(&mut self) -> Vec<u8> {
        let number = self.below(3000);
        let padding = [0, 0, 3, 20, 125, 300, 400, 500, 509, 900][number % 10];
        let mut bytes: Vec<u8> = b"];,#1:\xff@".iter().copied().cycle().take(padding).collect();
        bytes.extend(number.to_string().bytes().filter(|_| number > 0));
        bytes
    }

    /// Ranks at the start, at the end or in the middle; at most `longest` of them.
    fn ranks(&mut self, length: usize, longest: usize) -> Range<usize> {
        let count = self.below(longest.min(length) + 1);
        let start = [0, length - count, self.below(length - count + 1)][self.below(3)];
        start..start + count
    }

    /// Usually a few ranks, and sometimes up to half of all.
    fn removal(&mut self, length: usize, is_growing: bool) -> Range<usize> {
        let longest = if !is_growing && self.below(40) == 0 { length / 2 } else { 2 };
        self.ranks(length, longest)
    }

    fn adds(&mut self, is_growing: bool) -> bool {
        (self.below(6) > 0) == is_growing
    }
}

fn wide(ranks: &Range<usize>) -> Range<u64> {
    ranks.start as u64..ranks.end as u64
}

/// Collects a whole scan, in ascending order.
fn scanned<T: PartialOrd>(mut scan: impl FnMut(u64) -> Result<(Vec<T>, u64)>) -> Result<Vec<T>> {
    let (mut all, mut cursor) = scan(0)?;
    while cursor != 0 {
        let (elements, next) = scan(cursor)?;
        all.extend(elements);
        cursor = next;
    }
    all.sort_by(|left, right| left.partial_cmp(right).unwrap());
    Ok(all)
}

trait Model: Default + Clone + PartialEq + Debug {
    fn size(&self) -> usize;
    /// Runs a change and some reads on the collection and on the model, and compares the results.
    fn step(&mut self, draft: &mut Draft<'_>, random: &mut Random, is_growing: bool) -> Result<()>;
    fn compare_all(&self, draft: &mut Draft<'_>) -> Result<()>;
}

/// Runs a few steps on one draft, and undoes some of them.
fn round<M: Model>(model: &mut M, draft: &mut Draft<'_>, random: &mut Random, is_growing: bool) -> Result<()> {
    for _ in 0..[1, 1, 1, 4][random.below(4)] {
        if random.below(16) == 0 {
            let undone = draft.atomically(|draft| model.clone().step(draft, random, false).and(Err::<(), _>(UNDONE)));
            assert_eq!(undone, Err(UNDONE));
        }
        model.step(draft, random, is_growing)?;
    }
    Ok(())
}

/// Now and then loses the cache, retires the journal, or changes between patches and images.
fn disturb(store: &mut Store, random: &mut Random, cache_bytes: usize) {
    match random.below(200) {
        0..3 => store.restart(cache_bytes),
        3 => store.writing = Writing::Images,
        4..30 => store.writing = Writing::Patches,
        30 => drop(store.run(|draft| Retire { key: KEY.to_vec() }.run(draft))),
        31 if store.keys.contains_key(KEY) => {
            store.run(|draft| rename(draft, KEY, b"other"));
            store.run(|draft| rename(draft, b"other", KEY));
        }
        _ => {}
    }
}

/// The height of the first tree, without a root that has only one child.
fn full_height(head: &Head) -> u64 {
    head.roots[0].height().saturating_sub((head.roots[0].len() == 1).into())
}

/// With the size of a cache, the store writes patches.
fn grow_and_shrink<M: Model>(seed: u64, cache_bytes: Option<usize>) {
    let (mut store, mut model, mut random) = (Store::default(), M::default(), Random(kvs_testing::Random::new(seed)));
    let (mut height, mut had_journal) = (0, false);
    cache_bytes.into_iter().for_each(|bytes| store.restart(bytes));
    for (goal, goal_height) in [(15, 0), (0, 0), (600, 2), (0, 0), (60, 0)] {
        let is_growing = goal > 0;
        let mut steps = 0;
        while if is_growing { model.size() < goal || height < goal_height } else { model.size() > 0 } {
            let (head, size) = (store.keys.get(KEY).cloned(), model.size());
            store.run(|draft| round(&mut model, draft, &mut random, is_growing));
            assert!(size == model.size() || head.as_ref() != store.keys.get(KEY));
            let head = head.map(|held| Head::parse(&held.value).unwrap()).unwrap_or_default();
            (height, had_journal) = (height.max(full_height(&head)), had_journal || head.journal.start > 0);
            cache_bytes.into_iter().for_each(|bytes| disturb(&mut store, &mut random, bytes));
            steps += 1;
            assert!(steps < 50_000, "the collection does not reach its size and height");
            if model.size() > 0 && steps % (model.size() / 100 * 20 + 10) == 0 {
                if random.below(3) == 0 {
                    store.run(|draft| copy(draft, KEY, b"copy").and_then(|()| rename(draft, b"copy", KEY)));
                }
                assert!(store.sweep() <= 256);
                store.uncached().run(|draft| model.compare_all(draft));
                store.check();
            }
        }
        store.run(|draft| model.compare_all(draft));
        store.check();
    }
    store.run(|draft| draft.remove(KEY));
    store.sweep();
    assert_eq!((store.keys.len(), had_journal), (0, cache_bytes.is_some()));
}

type HashModel = BTreeMap<Vec<u8>, Vec<u8>>;

impl Model for HashModel {
    fn size(&self) -> usize {
        self.len()
    }

    fn step(&mut self, draft: &mut Draft<'_>, random: &mut Random, is_growing: bool) -> Result<()> {
        let mut hash = Hash::open(draft, KEY)?;
        let (field, value) = (random.bytes(), random.bytes());
        let present = self.keys().nth(random.below(self.len())).unwrap_or(&field).clone();
        assert_eq!((hash.get(&field)?.as_ref(), hash.get(&present)?.as_ref()), (self.get(&field), self.get(&present)));
        let is_added = random.adds(is_growing);
        let field = if (random.below(5) > 0) == is_added { field } else { present };
        if is_added {
            assert_eq!(hash.insert(&field, &value)?, self.insert(field, value).is_none());
        } else {
            assert_eq!(hash.remove(&field)?, self.remove(&field).is_some());
        }
        Ok(())
    }

    fn compare_all(&self, draft: &mut Draft<'_>) -> Result<()> {
        let mut hash = Hash::open(draft, KEY)?;
        assert_eq!(hash.len(), self.len() as u64);
        assert_eq!(&Self::from_iter(hash.range(0..hash.len())?), self);
        assert_eq!(scanned(|cursor| hash.scan(cursor, 7))?, Vec::from_iter(self.clone()));
        Ok(())
    }
}

type SetModel = BTreeSet<Vec<u8>>;

impl Model for SetModel {
    fn size(&self) -> usize {
        self.len()
    }

    fn step(&mut self, draft: &mut Draft<'_>, random: &mut Random, is_growing: bool) -> Result<()> {
        let mut set = Set::open(draft, KEY)?;
        let member = random.bytes();
        assert_eq!(set.contains(&member)?, self.contains(&member));
        if random.adds(is_growing) {
            assert_eq!(set.insert(&member)?, self.insert(member));
            return Ok(());
        }
        for member in set.range(wide(&random.ranks(self.len(), 2)))? {
            assert!(set.remove(&member)? && self.remove(&member) && !set.remove(&member)?);
        }
        Ok(())
    }

    fn compare_all(&self, draft: &mut Draft<'_>) -> Result<()> {
        let mut set = Set::open(draft, KEY)?;
        assert_eq!(&Self::from_iter(set.range(0..set.len())?), self);
        assert_eq!(scanned(|cursor| set.scan(cursor, 7))?, Vec::from_iter(self.clone()));
        Ok(())
    }
}

type ListModel = Vec<Vec<u8>>;

impl Model for ListModel {
    fn size(&self) -> usize {
        self.len()
    }

    fn step(&mut self, draft: &mut Draft<'_>, random: &mut Random, is_growing: bool) -> Result<()> {
        let mut list = List::open(draft, KEY)?;
        // Short elements would need many more steps to reach the same height.
        let value = [random.bytes(), vec![b'v'; 480]][random.below(2)].clone();
        let ranks = random.removal(self.len(), is_growing);
        if !ranks.is_empty() && random.below(8) == 0 {
            list.set(ranks.start as u64, &value)?;
            self[ranks.start] = value;
        } else if random.adds(is_growing) {
            list.insert(ranks.end as u64, &value)?;
            self.insert(ranks.end, value);
        } else {
            list.remove_range(wide(&ranks))?;
            self.drain(ranks);
        }
        let ranks = random.ranks(self.len(), 6);
        assert_eq!(list.range(wide(&ranks))?, self[ranks]);
        Ok(())
    }

    fn compare_all(&self, draft: &mut Draft<'_>) -> Result<()> {
        assert_eq!(draft.peek(KEY)?.is_none(), self.is_empty());
        let mut list = List::open(draft, KEY)?;
        assert_eq!(&list.range(0..list.len())?, self);
        Ok(())
    }
}

/// Members in the order of their scores. With `IS_LEXICAL`, all scores are equal.
#[derive(Debug, Clone, Default, PartialEq)]
struct SortedSetModel<const IS_LEXICAL: bool>(Vec<(Vec<u8>, f64)>);

impl<const IS_LEXICAL: bool> Model for SortedSetModel<IS_LEXICAL> {
    fn size(&self) -> usize {
        self.0.len()
    }

    fn step(&mut self, draft: &mut Draft<'_>, random: &mut Random, is_growing: bool) -> Result<()> {
        let (mut sorted, model) = (SortedSet::open(draft, KEY)?, &mut self.0);
        let any = f64::from(u32::try_from(random.below(900)).unwrap()) / 7.0 - 50.0;
        let scores = [0.0, -0.0, f64::INFINITY, f64::NEG_INFINITY, 1e300, -5e-324, any, any, any];
        let score = scores[random.below(if IS_LEXICAL { 2 } else { scores.len() })];
        let present = model.get(random.below(model.len())).filter(|_| random.below(3) == 0);
        let member = present.map_or(random.bytes(), |(member, _)| member.clone());

        let rank = model.iter().position(|(other, _)| *other == member);
        assert_eq!(sorted.rank(&member)?, rank.map(|rank| rank as u64));
        assert_eq!(sorted.score(&member)?, rank.map(|rank| model[rank].1));
        let or_equal = random.below(2) == 0;
        let below = model.partition_point(|(_, other)| *other < score || (or_equal && *other == score));
        assert_eq!(sorted.count_below_score(score, or_equal)?, below as u64);
        if IS_LEXICAL {
            let below = model.partition_point(|(other, _)| *other < member || (or_equal && *other == member));
            assert_eq!(sorted.count_below_member(&member, or_equal)?, below as u64);
        }

        if random.adds(is_growing) {
            sorted.insert(&member, score)?;
            model.retain(|(other, _)| *other != member);
            model.insert(model.partition_point(|other| (other.1, &other.0) < (score, &member)), (member, score));
        } else if random.below(2) == 0 {
            assert_eq!(sorted.remove(&member)?, rank.map(|rank| model.remove(rank)).is_some());
        } else {
            let ranks = random.removal(model.len(), is_growing);
            sorted.remove_range(wide(&ranks))?;
            model.drain(ranks);
        }
        Ok(())
    }

    fn compare_all(&self, draft: &mut Draft<'_>) -> Result<()> {
        let mut sorted = SortedSet::open(draft, KEY)?;
        assert_eq!(sorted.range(0..sorted.len())?, self.0);
        assert_eq!(scanned(|cursor| sorted.scan(cursor, 7))?, scanned(|_| Ok((self.0.clone(), 0)))?);
        Ok(())
    }
}

#[derive(Debug, Clone, Default, PartialEq)]
struct StreamModel {
    entries: Vec<(u128, Vec<Vec<u8>>)>,
    last_id: u128,
}

impl Model for StreamModel {
    fn size(&self) -> usize {
        self.entries.len()
    }

    fn step(&mut self, draft: &mut Draft<'_>, random: &mut Random, is_growing: bool) -> Result<()> {
        let mut stream = Stream::open(draft, KEY)?;
        if random.adds(is_growing) {
            self.last_id += [1, 2, 1 << 64, u128::from(u64::MAX)][random.below(4)];
            let fields = vec![random.bytes(), random.bytes()];
            stream.append(self.last_id, &[&fields[0], &fields[1]])?;
            self.entries.push((self.last_id, fields));
        } else {
            let ranks = random.removal(self.size(), is_growing);
            stream.remove_range(wide(&ranks))?;
            self.entries.drain(ranks);
        }
        let id = self.entries.get(random.below(self.size())).map_or(0, |entry| entry.0) + random.below(2) as u128;
        assert_eq!(stream.count_below(id, false)?, self.entries.partition_point(|entry| entry.0 < id) as u64);
        assert_eq!(stream.count_below(id, true)?, self.entries.partition_point(|entry| entry.0 <= id) as u64);
        Ok(())
    }

    fn compare_all(&self, draft: &mut Draft<'_>) -> Result<()> {
        let mut stream = Stream::open(draft, KEY)?;
        assert!(stream.exists());
        assert_eq!(&Self { entries: stream.range(0..stream.len())?, last_id: stream.last_id() }, self);
        Ok(())
    }
}

const TYPES: [fn(u64, Option<usize>); 6] = [
    grow_and_shrink::<HashModel>,
    grow_and_shrink::<SetModel>,
    grow_and_shrink::<ListModel>,
    grow_and_shrink::<SortedSetModel<false>>,
    grow_and_shrink::<SortedSetModel<true>>,
    grow_and_shrink::<StreamModel>,
];

/// No shared cache, one for a few nodes and records, and one for all.
const CACHES: [Option<usize>; 3] = [None, Some(24 * 1024), Some(16 << 20)];

#[test]
fn each_type_behaves_like_its_model() {
    TYPES.iter().for_each(|run| run(0, CACHES[0]));
}

#[test]
fn each_type_behaves_like_its_model_with_a_tiny_cache() {
    TYPES.iter().for_each(|run| run(0, CACHES[1]));
}

#[test]
fn each_type_behaves_like_its_model_with_a_long_journal() {
    TYPES.iter().for_each(|run| run(0, CACHES[2]));
}

#[test]
#[ignore = "slow; make test-long SUITE=slow runs it"]
fn each_type_behaves_like_its_model_with_many_seeds() {
    for (seed, cache_bytes) in (1..=21).zip(CACHES.into_iter().cycle()) {
        TYPES.iter().for_each(|run| run(seed, cache_bytes));
    }
}
