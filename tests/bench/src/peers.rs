//! The stores, one file each, and `Name`, which lists and opens them.

#[cfg(feature = "fjall")]
pub mod fjall;
#[cfg(feature = "heed")]
pub mod heed;
pub mod naive;
pub mod ours;
#[cfg(feature = "redb")]
pub mod redb;
#[cfg(feature = "rocksdb")]
pub mod rocksdb;
#[cfg(feature = "sled")]
pub mod sled;

use std::path::Path;

use crate::Result;
use crate::peer::Peer;

macro_rules! peers {
    ($($feature:literal $name:literal $variant:ident $module:ident,)*) => {
        /// A store by name.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize, clap::ValueEnum)]
        #[serde(rename_all = "lowercase")]
        pub enum Name {
            /// The engine of this repository.
            Ours,
            /// The textbook store.
            Naive,
            $(#[doc = $name] #[cfg(feature = $feature)] $variant,)*
        }

        impl Name {
            /// Every store of this build, ours first.
            pub const ALL: &[Self] = &[Self::Ours, Self::Naive, $(#[cfg(feature = $feature)] Self::$variant,)*];

            /// The name in the results.
            pub fn as_str(self) -> &'static str {
                match self {
                    Self::Ours => "ours",
                    Self::Naive => "naive",
                    $(#[cfg(feature = $feature)] Self::$variant => $name,)*
                }
            }

            /// Opens the store in a directory, and creates the directory if it is missing.
            pub fn open(self, directory: &Path) -> Result<Box<dyn Peer>> {
                std::fs::create_dir_all(directory)?;
                match self {
                    Self::Ours => self::ours::open(directory),
                    Self::Naive => self::naive::open(directory),
                    $(#[cfg(feature = $feature)] Self::$variant => self::$module::open(directory),)*
                }
            }
        }
    };
}

peers! {
    "sled" "sled" Sled sled,
    "fjall" "fjall" Fjall fjall,
    "redb" "redb" Redb redb,
    "heed" "heed" Heed heed,
    "rocksdb" "rocksdb" Rocksdb rocksdb,
}

impl Name {
    /// Whether the store can guarantee that a write survives a power loss.
    pub fn is_durable(self) -> bool {
        self != Self::Naive
    }

    /// Whether the store accepts binary keys and values.
    pub fn is_binary(self) -> bool {
        self != Self::Naive
    }
}

impl std::fmt::Display for Name {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(self.as_str())
    }
}
