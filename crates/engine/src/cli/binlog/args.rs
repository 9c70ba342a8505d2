//! The command-line arguments of `millstream binlog`.

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use millstream_wire::{ConnectOptions, SslMode};

use crate::cli::binlog::{
    Error, Filter, Format, GtidFilter, Input, Live, LiveStart, Offset, Options, TableFilter, TypeFilter, When,
};
use crate::config::{Password, SourceUrl};

/// The arguments of `millstream binlog`.
#[derive(Debug, Args)]
pub(crate) struct BinlogArgs {
    /// Binlog or relay log files, an index file, or - for standard input. Files with the same base name are read in
    /// numeric order. For a server, pass 'mysql://user:${PASSWORD}@host:3306' in single quotes. millstream expands the
    /// variable, so the password does not appear in the process list
    #[arg(required = true, value_name = "SOURCE")]
    pub(crate) sources: Vec<PathBuf>,
    /// Output format. Events are decoded and checked in every format
    #[arg(long, value_enum, default_value_t)]
    pub(crate) format: Format,
    /// Print statistics at the end: events by type, rows by table, bytes, speed and skipped events
    #[arg(long)]
    pub(crate) stats: bool,
    /// Show the literals of statements that annotate rows. They can contain an application's passwords
    #[arg(long)]
    pub(crate) show_values: bool,
    /// Show only these tables' rows and statements. Use db.table with * and ?, or !db.table to exclude
    #[arg(short, long = "table", value_name = "PATTERN", value_delimiter = ',', help_heading = "Filters")]
    pub(crate) tables: Vec<String>,
    /// Show only these event types: insert, update, delete, or a name from the output (query, gtid, xid, ...), each
    /// with its variants
    #[arg(long = "type", value_name = "TYPE", value_delimiter = ',', help_heading = "Filters")]
    pub(crate) types: Vec<String>,
    /// Show only transactions committed at or after this time: 2026-11-30T12:00:00Z (UTC if it has no offset), or Unix
    /// seconds. MariaDB and MySQL 5 log only when the committing statement began
    #[arg(long, value_name = "TIME", help_heading = "Filters")]
    pub(crate) start_time: Option<When>,
    /// Show only transactions committed before this time
    #[arg(long, value_name = "TIME", help_heading = "Filters")]
    pub(crate) stop_time: Option<When>,
    /// Show only transactions in this GTID set (MariaDB: 0-1-42,0-1-50..60)
    #[arg(long, value_name = "SET", help_heading = "Filters")]
    pub(crate) gtid: Option<GtidFilter>,
    /// Hide the transactions in this GTID set
    #[arg(long, value_name = "SET", help_heading = "Filters")]
    pub(crate) exclude_gtid: Option<GtidFilter>,
    /// Start at this event: an offset in the first file, or FILE:OFFSET
    #[arg(long, value_name = "OFFSET", help_heading = "Filters")]
    pub(crate) start_pos: Option<Offset>,
    /// Stop before this event: an offset in the last file, or FILE:OFFSET
    #[arg(long, value_name = "OFFSET", help_heading = "Filters")]
    pub(crate) stop_pos: Option<Offset>,
    /// Where to start: current (the end of the binlog), earliest, FILE, or FILE:OFFSET
    #[arg(long, value_name = "WHERE", help_heading = "Servers")]
    pub(crate) from: Option<LiveStart>,
    /// Read the transactions that are not in this set (MySQL), or start after these GTIDs (MariaDB: 0-1-42,7-1-9)
    #[arg(long, value_name = "SET", conflicts_with = "from", help_heading = "Servers")]
    pub(crate) from_gtid: Option<String>,
    /// Keep waiting for new events until interrupted
    #[arg(short, long, help_heading = "Servers")]
    pub(crate) follow: bool,
    /// Take the column names for files from this server, which must still have the files
    #[arg(long, value_name = "URL", help_heading = "Servers")]
    pub(crate) names_from: Option<String>,
    /// With --names-from, use the server's names without reading its binlog for a later ALTER TABLE
    #[arg(long, requires = "names_from", help_heading = "Servers")]
    pub(crate) trust_names: bool,
    /// Read the password from the first line of this file
    #[arg(long, value_name = "FILE", help_heading = "Servers")]
    pub(crate) password_file: Option<PathBuf>,
    /// Whether to use TLS, and how to check the server's certificate
    #[arg(long, value_enum, default_value_t, help_heading = "Servers")]
    pub(crate) ssl_mode: Tls,
    /// Trusted CA certificates (PEM), for verify-ca and verify-identity
    #[arg(long, value_name = "FILE", help_heading = "Servers")]
    pub(crate) ssl_ca: Option<PathBuf>,
    /// Trust the RSA public key that the server sends on a connection without TLS
    #[arg(long, help_heading = "Servers")]
    pub(crate) allow_public_key_retrieval: bool,
    /// Server ID to connect with. No other replica may use it. The default is a random number above 2^31
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..), help_heading = "Servers")]
    pub(crate) server_id: Option<u32>,
}

/// The TLS mode of a connection, like `source.ssl_mode` in the configuration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Tls {
    /// Do not use TLS.
    Disabled,
    /// Use TLS if the server offers it.
    #[default]
    Preferred,
    /// Require TLS, but do not check the certificate.
    Required,
    /// Require a certificate signed by the CA. Without a CA, MariaDB can prove its identity with the password.
    VerifyCa,
    /// Like verify-ca, and the certificate must also match the host name.
    VerifyIdentity,
}

impl BinlogArgs {
    /// Validates the arguments and converts them to [`Options`].
    ///
    /// # Errors
    /// Fails if an argument is invalid, or if an index or password file cannot be read.
    pub(crate) fn options(&self) -> Result<Options, Error> {
        let tables = (!self.tables.is_empty()).then(|| TableFilter::parse(&self.tables)).transpose();
        let types = (!self.types.is_empty()).then(|| TypeFilter::parse(&self.types)).transpose();
        if self.format.direction().is_some() && (self.follow || self.stats) {
            return Err(Error::Usage("--format sql and undo cannot be combined with --follow or --stats".to_owned()));
        }

        let live = self.live()?;
        let catalog = match (&live, &self.names_from) {
            (Some(live), _) => Some(live.connect.clone()),
            (None, url) => url.as_deref().map(|url| self.server(url)).transpose()?.map(|(connect, _)| connect),
        };
        Ok(Options {
            inputs: if live.is_some() { Vec::new() } else { Input::expand(&self.sources)? },
            live,
            catalog,
            trusts_names: self.trust_names,
            shows_values: self.show_values,
            filter: Filter {
                tables: tables.map_err(|e| Error::Usage(format!("--table: {e}")))?,
                start_time: self.start_time,
                stop_time: self.stop_time,
                gtids: self.gtid.clone(),
                exclude_gtids: self.exclude_gtid.clone(),
                types: types.map_err(|e| Error::Usage(format!("--type: {e}")))?,
            },
            format: self.format,
            stats: self.stats,
            start_pos: self.start_pos.clone(),
            stop_pos: self.stop_pos.clone(),
        })
    }

    /// Returns the server to read from, or `None` if no source argument is a URL.
    fn live(&self) -> Result<Option<Live>, Error> {
        let usage = |text: &str| Err(Error::Usage(text.to_owned()));
        let Some(url) = self.sources.iter().find_map(|s| s.to_str().filter(|s| SourceUrl::is_one(s))) else {
            let has_unused_password = self.password_file.is_some() && self.names_from.is_none();
            let asked = self.from.is_some() || self.from_gtid.is_some() || self.follow || has_unused_password;
            return if asked {
                usage(
                    "--from, --from-gtid, --follow and --password-file need a server as the source: \
                     'mysql://user:${PASSWORD}@host'",
                )
            } else {
                Ok(None)
            };
        };
        if self.sources.len() > 1 || self.names_from.is_some() {
            return usage(
                "a server cannot be combined with other sources. To name the columns of files, use --names-from",
            );
        }
        if self.start_pos.is_some() {
            return usage("--start-pos is only for files. For a server, use --from FILE:OFFSET");
        }
        if self.stop_pos.as_ref().is_some_and(|stop| stop.file.is_none()) {
            return usage("for a server, include the file name: --stop-pos FILE:OFFSET");
        }
        let start = match (&self.from, &self.from_gtid) {
            (Some(start), _) => start.clone(),
            (None, Some(set)) => LiveStart::Gtids(set.clone()),
            (None, None) => LiveStart::Current,
        };
        if start == LiveStart::Current && !self.follow {
            return usage(
                "there is nothing to read at the end of the binlog. Use --from earliest, --from FILE[:OFFSET] \
                 or --from-gtid SET, or add --follow to wait for new events",
            );
        }

        let (connect, at) = self.server(url)?;
        let server_id = self.server_id.unwrap_or_else(|| fastrand::u32(1 << 31..));
        Ok(Some(Live { connect, at, start, follow: self.follow, server_id }))
    }

    /// How to connect to a server, and its address for messages.
    fn server(&self, url: &str) -> Result<(ConnectOptions, String), Error> {
        let mut url = SourceUrl::parse(url, &|name| std::env::var(name).ok()).map_err(Error::Usage)?;
        if let Some(file) = &self.password_file {
            if url.password.is_some() {
                return Err(Error::Usage("the password is given twice: in the URL and by --password-file".to_owned()));
            }
            let text = std::fs::read_to_string(file)
                .map_err(|source| Error::Open { file: file.to_string_lossy().into_owned(), source })?;
            url.password = Some(Password::new(text.lines().next().unwrap_or_default()));
        }
        let mode = match self.ssl_mode {
            Tls::Disabled => SslMode::Disabled,
            Tls::Preferred => SslMode::Preferred,
            Tls::Required => SslMode::Required,
            Tls::VerifyCa => SslMode::VerifyCa,
            Tls::VerifyIdentity => SslMode::VerifyIdentity,
        };
        let mut connect =
            url.connect_options().ssl_mode(mode).allow_public_key_retrieval(self.allow_public_key_retrieval);
        if let Some(ca) = &self.ssl_ca {
            connect = connect.ssl_ca(ca);
        }
        Ok((connect, url.at.to_string()))
    }
}
