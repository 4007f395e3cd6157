//! Collects the settings from the flags, the `KVS_*` environment variables and the file that `--config` names.
//!
//! Invariant: a flag overrides its environment variable, and the variable overrides the file.

use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use clap::builder::{StringValueParser, TypedValueParser as _};
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Args, Command, FromArgMatches, value_parser};
use kvs_protocol::config::ServerConfig;
use serde_yaml::{Mapping, Value};

use super::config::ConfigFile;
use super::fields::{FIELDS, Field};
use super::{Settings, protections};
use crate::error::ServerError;

/// Kubernetes sets this environment variable in every pod.
const POD_VARIABLE: &str = "KUBERNETES_SERVICE_HOST";

/// The clap argument id, the flag and the environment variable of each setting. The names are static, because clap
/// keeps references to them.
static NAMES: LazyLock<Vec<[String; 3]>> =
    LazyLock::new(|| FIELDS.iter().map(|field| [field.argument(), field.flag(), field.variable()]).collect());

/// The settings of the server, as given on the command line.
#[derive(Debug, Clone)]
pub struct Arguments {
    given: Vec<Given>,
    config: Option<ConfigFile>,
}

/// A setting from a flag or an environment variable.
#[derive(Debug, Clone)]
struct Given {
    field: &'static Field,
    value: Value,
    is_flag: bool,
}

impl Args for Arguments {
    fn augment_args(command: Command) -> Command {
        let fields = FIELDS.iter().zip(&*NAMES).map(|(field, [name, flag, variable])| {
            let default = if field.usual == "none" { String::new() } else { format!(" [default: {}]", field.usual) };
            let argument = Arg::new(name.as_str())
                .long(flag.trim_start_matches('-'))
                .env(variable.as_str())
                .hide_env_values(true)
                .value_name(field.value_name)
                .help_heading(field.path.starts_with("limits.").then_some("Limits"))
                .help(format!("{}{default}", field.meaning))
                .value_parser(StringValueParser::new().try_map(|text| value_of(field, &text)));
            // A flag for a boolean needs no value.
            if field.value_name == "BOOL" { argument.num_args(0..=1).default_missing_value("true") } else { argument }
        });
        let config = Arg::new("config")
            .long("config")
            .env("KVS_CONFIG")
            .hide_env_values(true)
            .value_name("FILE")
            .help("YAML file with the same settings in camelCase; flags and environment variables override it")
            .value_parser(value_parser!(PathBuf));
        command.args(fields).arg(config)
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for Arguments {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let given = FIELDS.iter().zip(&*NAMES).filter_map(|(field, [name, ..])| {
            let value = matches.get_one::<Value>(name)?.clone();
            Some(Given { field, value, is_flag: matches.value_source(name) == Some(ValueSource::CommandLine) })
        });
        let config = matches.get_one::<PathBuf>("config").cloned().map(ConfigFile::new);
        Ok(Self { given: given.collect(), config })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl Arguments {
    /// Creates arguments that specify only a configuration file.
    pub(crate) fn of_file(path: PathBuf) -> Self {
        Self { given: Vec::new(), config: Some(ConfigFile::new(path)) }
    }

    /// The path of the termination log. The path is available even if the rest of the configuration is invalid.
    #[must_use]
    pub fn termination_log(&self) -> Option<PathBuf> {
        let given = self.given("terminationLog").and_then(|given| given.value.as_str()).map(PathBuf::from);
        given.or_else(|| self.config.as_ref()?.termination_log())
    }

    /// The configuration file, if one is set.
    #[must_use]
    pub(crate) fn file(&self) -> Option<&Path> {
        self.config.as_ref().map(|file| file.path.as_path())
    }

    /// The content of the configuration file, or the defaults if no file is set.
    pub(crate) fn read_file(&self) -> Result<ServerConfig, ServerError> {
        self.config
            .as_ref()
            .map_or_else(|| Ok(ServerConfig::default()), |file| file.read(|path| self.given(path).is_some()))
    }

    /// The settings of the server. Reads the file each time.
    ///
    /// # Errors
    /// [`ServerError::Configuration`] if the file can't be read, or if the file or a value is invalid.
    pub fn settings(&self) -> Result<Settings, ServerError> {
        let in_file = self.read_file()?;
        // If the file alone produces the same error, the mistake is in the file, so add the file's name to the error.
        Settings::from_config(self.apply_to(&in_file)).map_err(|error| {
            match (&self.config, Settings::from_config(in_file)) {
                (Some(file), Err(alone)) if alone.to_string() == error.to_string() => file.error(error),
                _ => error,
            }
        })
    }

    /// Refuses an empty or mistyped environment variable that would leave a server without a protection.
    pub(crate) fn check_variables(&self) -> Result<(), ServerError> {
        protections::check_variables(&self.apply_to(&self.read_file()?)).map_err(ServerError::Configuration)
    }

    /// The flag or environment variable that this setting comes from.
    pub(crate) fn source(&self, field: &Field) -> Option<String> {
        let given = self.given(field.path)?;
        Some(if given.is_flag { format!("flag {}", field.flag()) } else { format!("variable {}", field.variable()) })
    }

    fn given(&self, path: &str) -> Option<&Given> {
        self.given.iter().find(|given| given.field.path == path)
    }

    /// Returns the configuration in `file`, with the flags and environment variables applied on top.
    fn apply_to(&self, file: &ServerConfig) -> ServerConfig {
        let mut config = serde_yaml::to_value(file).expect("a struct of strings and numbers always has a YAML form");
        for given in &self.given {
            put(&mut config, given.field.path, given.value.clone());
        }
        let mut config: ServerConfig = serde_yaml::from_value(config).expect("each value was checked before");
        // The operator writes `store` into the file, and its KvsStore decides who may connect. It can't write this
        // setting too, because a changed file restarts the pods.
        if file.store.is_some() && std::env::var_os(POD_VARIABLE).is_some() {
            config.allow_unauthenticated.get_or_insert(true);
        }
        config
    }
}

/// Converts the text of a flag or environment variable to the YAML value that the configuration file would contain.
fn value_of(field: &Field, text: &str) -> Result<Value, serde_yaml::Error> {
    let check = |value: Value| -> Result<Value, serde_yaml::Error> {
        let mut config = Value::Mapping(Mapping::new());
        put(&mut config, field.path, value);
        // Return the parsed form, so that a host name is resolved only once.
        let parsed = serde_yaml::to_value(serde_yaml::from_value::<ServerConfig>(config)?)?;
        Ok(field.path.split('.').fold(&parsed, |value, name| &value[name]).clone())
    };
    // Try the text as a string first, because a value such as `1` can be a directory name.
    check(text.into()).or_else(|error| match serde_yaml::from_str(text) {
        Ok(value @ (Value::Number(_) | Value::Bool(_))) => check(value),
        _ => Err(error),
    })
}

/// Puts a value into a configuration, at a path such as `limits.queueJobs`.
fn put(config: &mut Value, path: &str, value: Value) {
    match path.split_once('.') {
        // Indexing creates a missing group.
        Some((group, name)) => config[group][name] = value,
        None => config[path] = value,
    }
}
