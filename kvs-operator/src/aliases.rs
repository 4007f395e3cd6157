//! Provides the module paths and names of version 0.1.0 as aliases. The crate itself uses none of them.

pub use crate::runtime::{backoff, watches};
pub use crate::telemetry::{health, metrics};
pub use crate::{crd as resource, run as program};

/// Aliases for [`crate::store::secrets`].
pub mod access {
    pub use crate::pod_layout::{CA_KEY as AUTHORITIES_KEY, CERTIFICATE_KEY, PRIVATE_KEY_KEY};
    pub use crate::problem::Problem as AccessProblem;
    pub use crate::store::secrets::{
        CERTIFICATE_PENDING as PENDING, Certificate as CertificateFacts, Secrets as Access, Validity as CertificateAge,
        check_certificate as judge_certificate, check_token as judge_token,
    };
}

/// Aliases for [`crate::store::apply`].
pub mod apply {
    pub use crate::store::apply::{Change as Deed, Outcome};
}

/// Aliases for [`crate::telemetry::stores`].
pub mod census {
    pub use crate::telemetry::stores::{MOST_NAMED, StoreCollector as Census, StoreCounts as Counted, StoreState};
}

/// Aliases for [`crate::store::member_poller`].
pub mod inquiry {
    pub use crate::store::member_poller::MemberPoller as Inquiry;
}

/// Aliases for [`crate::store::observe`].
pub mod kinds {
    pub use crate::store::observe::KnownKinds;
}

/// Aliases for [`crate::runtime::leader`].
pub mod leader {
    pub use crate::runtime::leader::{Candidate, Options, Term, identity};

    /// Aliases for [`crate::runtime::leader::election`].
    pub mod election {
        pub use crate::runtime::leader::election::{Call, Election, Response as Answer};
    }

    /// Aliases for [`crate::runtime::leader::write_fence`].
    pub mod gate {
        pub use crate::runtime::leader::write_fence::{
            NotLeading, WriteDeadline as Permit, WriteFence as Gate, WriteFenceLayer as GateLayer,
        };
    }
}

/// Aliases for [`crate::store::observe`].
pub mod observe {
    pub use crate::names::MOST_MEMBERS;
    pub use crate::store::observe::{Observed, Observer};
}

/// Aliases for [`crate::store::pod_overrides`].
pub mod overlay {
    pub use crate::store::pod_overrides::{OverrideError as OverlayProblem, PodOverrides as Overlay, typed};
}

/// Aliases for [`crate::store::build`] and [`crate::store::apply`].
pub mod plan {
    pub use crate::store::apply::{NameConflict as Obstacle, Owner as ObstacleOwner};
    pub use crate::store::build::ManagedKind as ChildKind;
    pub use crate::store::volumes::VolumeExpansion as Growth;

    /// Aliases for [`crate::pod_layout`].
    pub mod pod_template {
        pub use crate::pod_layout::{DATA_DIRECTORY as DATA_FOLDER, *};
    }
}

/// Aliases for [`crate::store::restore`].
pub mod restore {
    pub use crate::problem::Problem as Blocked;
    pub use crate::store::restore::{BootstrapSource as Origin, WAITING_FOR_BACKUP as PENDING};
}

/// Aliases for [`crate::store::status`].
pub mod status {
    pub use kube::runtime::events::EventType as NoticeKind;

    pub use crate::crd::ConditionType;
    pub use crate::problem::Problem as Fault;
    pub use crate::runtime::reporter::Event as Notice;
    pub use crate::store::status::{Report as Assessment, StatusInput as Situation, report as assess};
}

/// Aliases for [`crate::store::validate`].
pub mod validate {
    pub use crate::store::validate::{ValidationError as Refusal, *};
}
