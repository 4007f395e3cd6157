//! Decides which volumes of a group are replaced, and the next step. This module performs no I/O.
//!
//! Invariant: a member loses its volume only while every other member serves with the data, on a volume that stays.

use std::collections::BTreeMap;

use kvs_resources::crd::{ConditionType, Storage};
use kvs_resources::{names, reasons};
use serde_json::Value;

use super::survey::{Member, Survey, is_gone};
use super::wanted::{Wanted, bytes, class, request};
use crate::connection::api_server::name_of;

/// The reasons of `Degraded` that do not keep a new pod from starting.
const HARMLESS_REASONS: [&str; 2] = [reasons::VOLUME_FULL, reasons::SHARD_DEGRADED];

/// Kubernetes accepts both annotations as the mark of a default class.
const DEFAULT_CLASS_ANNOTATIONS: [&str; 2] =
    ["storageclass.kubernetes.io/is-default-class", "storageclass.beta.kubernetes.io/is-default-class"];

/// The work on one group.
pub(super) struct Plan {
    pub(super) store: String,
    /// The uid of the PVC to delete, by the name of its member.
    pub(super) claims: BTreeMap<String, Value>,
    /// The description for the user.
    pub(super) lines: Vec<String>,
    storage: Storage,
}

/// What to do next. A number is the ordinal of a member.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// The template of the PVCs is immutable, so the operator must create the StatefulSet again. The pods stay.
    DeleteStatefulSet,
    DeleteClaim(usize),
    DeletePod(usize),
    Wait(String),
    Done,
}

impl Plan {
    /// Plans the replacement of the member `only`, or else of all volumes that differ from the spec. An unfinished
    /// replacement is always a part of the plan. `classes` is `None` if the user may not list them.
    pub(super) fn new(survey: &Survey, only: Option<usize>, classes: Option<&[Value]>) -> Result<Self, String> {
        let (Survey { store, members, .. }, wanted) = (survey, Wanted::of(&survey.store));
        if only >= Some(members.len()) {
            return Err(format!("its members have the numbers 0 to {}; correct --member", members.len() - 1));
        }
        let new_class = wanted.class.or_else(|| default_class(classes?));
        let is_chosen = |(ordinal, member): &(usize, &Member)| {
            let is_unfinished = is_gone(&member.claim) || !member.has_volume() && class(&member.claim) != new_class;
            is_unfinished || only.map_or_else(|| wanted.differs_from(&member.claim), |only| only == *ordinal)
        };
        let chosen: Vec<&Member> = members.iter().enumerate().filter(is_chosen).map(|(_, member)| member).collect();
        if !chosen.is_empty() {
            if members.iter().all(Member::has_volume) {
                survey.check_idle(&chosen).map_err(|cause| format!("{cause}; try again afterwards"))?;
            }
            classes.map_or(Ok(()), |classes| check_class(new_class, classes, members))?;
            chosen.iter().try_for_each(|member| survey.check_room(member))?;
        }
        Ok(Self {
            store: store.name().to_owned(),
            claims: chosen.iter().map(|it| (it.name.clone(), it.claim["metadata"]["uid"].clone())).collect(),
            lines: describe(survey, &chosen, new_class),
            storage: survey.whole.spec.storage.clone(),
        })
    }

    /// The next step, or the reason to give up.
    pub(super) fn next(&self, survey: &Survey) -> Result<Step, String> {
        survey.check_spec()?;
        if survey.whole.spec.storage != self.storage {
            return Err("spec.storage has changed; run the command again for a new plan".to_owned());
        }
        let is_new = |it: &&Member| self.claims.contains_key(&it.name) && !self.is_left(it) && it.has_volume();
        let wanted = Wanted::of(&survey.store);
        if let Some(Member { name, .. }) =
            survey.members.iter().filter(is_new).find(|it| wanted.differs_from(&it.claim))
        {
            return Err(format!("the new PVC data-{name} differs from the spec too; run the command again"));
        }
        let step = self.choose(survey).unwrap_or_else(Step::Wait);
        if let Step::DeleteClaim(member) = step {
            survey.check_room(&survey.members[member])?;
        }
        Ok(step)
    }

    /// Whether a member still has the PVC to delete.
    fn is_left(&self, member: &Member) -> bool {
        !is_gone(&member.claim) && self.claims.get(&member.name) == Some(&member.claim["metadata"]["uid"])
    }

    /// The next step, or the reason to wait.
    fn choose(&self, survey: &Survey) -> Result<Step, String> {
        survey.check_processed()?;
        let members = || survey.members.iter().enumerate();
        let has_template = Wanted::of(&survey.store).is_template_of(&survey.set);
        let with_template = |step| if has_template { step } else { Step::DeleteStatefulSet };
        // Kubernetes keeps a deleted PVC while a pod on a node uses it, and creates the next one together with a pod.
        let blocks = |it: &Member| is_gone(&it.claim) && !is_gone(&it.pod) && (it.has_node() || it.claim.is_null());
        if let Some((ordinal, member)) = members().find(|(_, it)| blocks(it) && !self.claims.is_empty()) {
            if member.has_node() {
                survey.check_members(Some(ordinal))?;
            }
            return Ok(with_template(Step::DeletePod(ordinal)));
        }
        // A member that is down goes first, because the others must wait for it. The leader goes last.
        let order = |(_, it): &(usize, &Member)| (it.has_volume(), it.status.is_ok(), it.is_leader());
        let Some((ordinal, member)) = members().filter(|(_, it)| self.is_left(it)).min_by_key(order) else {
            return survey.check_members(None).and_then(|()| check_annotations(survey)).map(|()| Step::Done);
        };
        if member.has_volume() {
            survey.check_members(Some(ordinal))?;
        }
        // The other operations would themselves wait for a member without a node.
        if member.has_node() || member.pod.is_null() {
            survey.check_idle(&[member])?;
        }
        let fault = survey.store.condition(ConditionType::Degraded).filter(|degraded| degraded.holds);
        match fault.filter(|fault| member.status.is_ok() && !HARMLESS_REASONS.contains(&fault.reason.as_str())) {
            Some(fault) => Err(fault.summary()),
            None => Ok(with_template(Step::DeleteClaim(ordinal))),
        }
    }
}

/// Fails until the first PVC has the annotations from which a recreated store reads what its volumes hold.
fn check_annotations(Survey { store, members, .. }: &Survey) -> Result<(), String> {
    let has = |name: &str| members[0].claim["metadata"]["annotations"][name].is_string();
    match has(names::MEMBERS) && (has(names::RESTORED) || store.status.restored.is_none()) {
        true => Ok(()),
        false => Err("the operator has not annotated the first PVC yet (is kvs-operator running?)".to_owned()),
    }
}

/// Of several default classes, Kubernetes uses the newest.
fn default_class(classes: &[Value]) -> Option<&str> {
    let is_default =
        |it: &&Value| DEFAULT_CLASS_ANNOTATIONS.iter().any(|name| it["metadata"]["annotations"][name] == "true");
    classes.iter().filter(is_default).max_by_key(|it| it["metadata"]["creationTimestamp"].as_str()).map(name_of)
}

fn check_class(name: Option<&str>, classes: &[Value], members: &[Member]) -> Result<(), String> {
    let cause = match name {
        Some(name) if name.is_empty() || classes.iter().any(|class| name_of(class) == name) => return Ok(()),
        None if members.iter().any(|it| it.has_volume() && class(&it.claim).is_none()) => return Ok(()),
        Some(name) => format!("the storage class {name} does not exist"),
        None => "the cluster has no default storage class".to_owned(),
    };
    Err(format!("{cause}; set spec.storage.storageClassName to one that `kubectl get storageclasses` lists"))
}

fn describe(survey: &Survey, chosen: &[&Member], new_class: Option<&str>) -> Vec<String> {
    let (name, size) = (survey.store.name(), Wanted::of(&survey.store).size);
    let volume = |size: Option<&str>, class: Option<&str>| match (size, class) {
        (None, _) => "no volume".to_owned(),
        (Some(size), None) => format!("{size} of the default class"),
        (Some(size), Some("")) => format!("{size} without a class"),
        (Some(size), Some(class)) => format!("{size} of class {class}"),
    };
    let line = |Member { name, claim, .. }: &&Member| {
        format!("{name}  {} -> {}", volume(request(claim), class(claim)), volume(size, new_class))
    };
    let mut lines: Vec<String> = chosen.iter().map(line).collect();
    if !chosen.is_empty() {
        lines.push("plan: delete the PVC and the pod of one member at a time; the leader sends it a copy".to_owned());
        let caution = "caution: meanwhile two members have the data, and the store stops while one of them is down; \
                       with replicas: 5, it keeps serving";
        lines.extend((survey.members.len() == 3).then(|| caution.to_owned()));
    }
    if size.and_then(bytes) > bytes(&survey.whole.spec.storage.size) {
        lines.push(format!("note: {name} keeps its larger volumes; for smaller ones, lower spec.storage.growUpTo"));
    }
    lines.extend(survey.check_members(None).err().map(|cause| format!("not serving: {cause}")));
    lines
}
