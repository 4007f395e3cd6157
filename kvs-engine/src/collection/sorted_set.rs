//! Implements sorted sets, as two trees. The tree of names maps each member to its score. The tree of scores sorts the
//! members by score, and then by their bytes.
//!
//! Invariant: both trees have the same members. The page of a long member belongs to the tree of names, so a change
//! must search the tree of scores before it removes a name.

use std::ops::Range;

use super::names::Names;
use super::opened::{Opened, name_of, trees_differ};
use crate::error::{Error, Result};
use crate::execution::draft::Draft;
use crate::execution::draft::btree::Target;
use crate::execution::draft::btree::order::{Order, parse_score, score_label, score_number};
use crate::execution::draft::btree::pages::Pages;
use crate::interface::kind::Kind;
use crate::pages::head::entry::{Entry, Item};

/// A member and its score.
type Scored = (Vec<u8>, f64);

/// Distinct members in the order of their scores. The score -0 is stored as 0.
pub struct SortedSet<'a, 's>(Opened<'a, 's>);

impl<'a, 's> SortedSet<'a, 's> {
    /// Opens the sorted set of a key. Fails if the key has another type.
    pub fn open(draft: &'a mut Draft<'s>, key: &[u8]) -> Result<Self> {
        Opened::new(draft, key, Kind::SortedSet).map(Self)
    }

    /// The number of members.
    #[must_use]
    pub fn len(&self) -> u64 {
        self.0.len()
    }

    /// The score of a member.
    pub fn score(&mut self, member: &[u8]) -> Result<Option<f64>> {
        let element = Names::of(&mut self.0).find(member)?.ok();
        element.map(|element| score_in_value(&self.0.pages, element.entry())).transpose()
    }

    /// The scores of these distinct members.
    pub fn scores(&mut self, members: &[impl AsRef<[u8]>]) -> Result<Vec<Option<f64>>> {
        let mut scores = vec![None; members.len()];
        Names::of(&mut self.0).find_all(members, |pages, index, _, entry| {
            score_in_value(pages, entry).map(|score| scores[index] = Some(score))
        })?;
        Ok(scores)
    }

    /// Like [`insert`](Self::insert), for several members.
    pub fn insert_all(&mut self, members: &[(impl AsRef<[u8]>, f64)]) -> Result<()> {
        let mut members = members.iter().map(|(member, score)| (member.as_ref(), *score));
        if !Names::of(&mut self.0).may_fill(members.len()) || members.clone().any(|(_, score)| score.is_nan()) {
            return members.try_for_each(|(member, score)| self.insert(member, score));
        }
        members.clone().try_for_each(|(member, _)| self.0.check_length(member))?;
        let mut sorted = Vec::with_capacity(members.len());
        Names::of(&mut self.0).fill(
            members.map(|(member, score)| (member, (score, score_label(score)))),
            |(_, label)| Some(label.as_bytes()),
            |member, name, (score, label)| sorted.push(((score_number(score), member), name.shared(), label)),
        )?;
        sorted.sort_unstable_by(|one, other| one.0.cmp(&other.0));
        self.0.tree(Order::Score)?.insert_all(0, sorted, |_, (_, name, label), leaf| {
            leaf.push(Entry::element(label.as_bytes(), name, None));
            Ok(())
        })?;
        self.0.save()
    }

    /// Adds a member, or changes its score.
    pub fn insert(&mut self, member: &[u8], score: f64) -> Result<()> {
        self.update(member, |_| Some(score)).map(drop)
    }

    /// Gives a member the score that `choose` returns for its old one, if any. Returns the old and the chosen score.
    pub fn update(
        &mut self,
        member: &[u8],
        choose: impl FnOnce(Option<f64>) -> Option<f64>,
    ) -> Result<[Option<f64>; 2]> {
        let found = Names::of(&mut self.0).find(member)?;
        let old = found.as_ref().ok().map(|element| score_in_value(&self.0.pages, element.entry())).transpose()?;
        let chosen = choose(old);
        let Some(score) = chosen.filter(|_| chosen != old) else { return Ok([old, chosen]) };
        self.0.check_length(member)?;
        if score.is_nan() {
            return Err(Error::wrong_value("resulting score is not a number (NaN)"));
        }
        let label = score_label(score);
        old.into_iter().try_for_each(|old| self.remove_score(member, old))?;
        let name = match &found {
            Err(rank) => Names::of(&mut self.0).add(*rank, member, Some(label.as_bytes()))?,
            Ok(element) => {
                Names::of(&mut self.0).set_value(element, label.as_bytes())?;
                element.entry().name.expect("each entry of a leaf has a name")
            }
        };
        let mut scores = self.0.tree(Order::Score)?;
        let rank = scores.count_below(Target { number: Some(score_number(score)), name: Some(member) }, false)?;
        scores.insert(rank, Entry::element(label.as_bytes(), name.shared(), None))?;
        if scores.has_busy_root() {
            scores.page_root()?;
        }
        Names::of(&mut self.0).page_busy_root()?;
        self.0.save().map(|()| [old, chosen])
    }

    /// Removes a member, and returns whether it existed.
    pub fn remove(&mut self, member: &[u8]) -> Result<bool> {
        let Ok(element) = Names::of(&mut self.0).find(member)? else { return Ok(false) };
        self.remove_score(member, score_in_value(&self.0.pages, element.entry())?)?;
        Names::of(&mut self.0).remove_ranks(vec![element.rank])?;
        self.0.save().map(|()| true)
    }

    /// The number of members before this one.
    pub fn rank(&mut self, member: &[u8]) -> Result<Option<u64>> {
        self.score(member)?.map(|score| self.rank_with_score(member, score)).transpose()
    }

    /// The number of members with a lower score, or also with the same score.
    pub fn count_below_score(&mut self, score: f64, includes_equal: bool) -> Result<u64> {
        self.0.tree(Order::Score)?.count_below(Target { number: Some(score_number(score)), name: None }, includes_equal)
    }

    /// The number of members that sort before this one, or also equal it. All scores must be equal.
    pub fn count_below_member(&mut self, member: &[u8], includes_equal: bool) -> Result<u64> {
        self.0.tree(Order::Score)?.count_below(Target { number: None, name: Some(member) }, includes_equal)
    }

    /// The members and scores at these ranks.
    pub fn range(&mut self, ranks: Range<u64>) -> Result<Vec<Scored>> {
        self.0.range(Order::Score, ranks, |pages, entry| Ok((name_of(pages, entry)?, score_in(pages, entry.label)?)))
    }

    /// Removes the members at these ranks. Unless it removes all members, it finds each of them in the tree of names.
    pub fn remove_range(&mut self, ranks: Range<u64>) -> Result<()> {
        let ranks = ranks.start..ranks.end.min(self.len());
        if ranks == (0..self.len()) {
            self.0.tree_of_names().remove(ranks.clone())?;
        } else {
            let name_ranks = self.ranks_among_names(ranks.clone())?;
            Names::of(&mut self.0).remove_ranks(name_ranks)?;
        }
        self.0.remove_range(Order::Score, ranks)
    }

    /// About `count` members and scores, and the next cursor, as in [`Hash::scan`](super::Hash::scan).
    pub fn scan(&mut self, cursor: u64, count: usize) -> Result<(Vec<Scored>, u64)> {
        if Names::of(&mut self.0).is_small() {
            return Ok((self.range(0..self.len())?, 0));
        }
        Names::of(&mut self.0)
            .scan(cursor, count, |pages, entry| Ok((name_of(pages, entry)?, score_in_value(pages, entry)?)))
    }

    fn rank_with_score(&mut self, member: &[u8], score: f64) -> Result<u64> {
        let found = self.0.tree(Order::Score)?.find(score_number(score), member)?;
        found.map(|element| element.rank).map_err(|_| trees_differ(&self.0.pages))
    }

    /// Converts ranks in the tree of scores to the ranks of these members in the tree of names.
    fn ranks_among_names(&mut self, ranks: Range<u64>) -> Result<Vec<u64>> {
        let count = ranks.end.saturating_sub(ranks.start);
        if !self.0.tree_of_names().prefers_visit(count) {
            let convert = |rank| {
                let (_, member) = self.position(rank)?;
                Names::of(&mut self.0).find(&member)?.map(|it| it.rank).map_err(|_| trees_differ(&self.0.pages))
            };
            return ranks.map(convert).collect();
        }
        // The tree of names has the scores too, so one pass over it finds the members between the two ends.
        let (first, last) = (self.position(ranks.start)?, self.position(ranks.end - 1)?);
        let (mut found, mut rank) = (Vec::new(), 0);
        self.0.tree_of_names().visit(0..u64::MAX, &mut |pages, entry| {
            let member = pages.load(entry.name)?;
            let position = (score_number(score_in_value(pages, entry)?), &*member);
            found.extend(((first.0, &first.1[..])..=(last.0, &last.1[..])).contains(&position).then_some(rank));
            rank += 1;
            Ok(true)
        })?;
        if found.len() as u64 == count { Ok(found) } else { Err(trees_differ(&self.0.pages)) }
    }

    /// The number of the score and the member at a rank, by which the tree of scores is sorted.
    fn position(&mut self, rank: u64) -> Result<(u128, Vec<u8>)> {
        let element = self.0.tree(Order::Score)?.element(rank)?;
        let score = score_in(&self.0.pages, element.entry().label)?;
        Ok((score_number(score), name_of(&mut self.0.pages, element.entry())?))
    }

    fn remove_score(&mut self, member: &[u8], score: f64) -> Result<()> {
        let rank = self.rank_with_score(member, score)?;
        self.0.tree(Order::Score)?.remove(rank..rank + 1).map(drop)
    }
}

/// The score of an element in the tree of names.
fn score_in_value(pages: &Pages<'_, '_>, entry: Entry<'_>) -> Result<f64> {
    score_in(pages, entry.value.and_then(Item::inline).unwrap_or_default())
}

fn score_in(pages: &Pages<'_, '_>, label: &[u8]) -> Result<f64> {
    parse_score(label).ok_or_else(|| pages.damaged("a score is damaged"))
}
