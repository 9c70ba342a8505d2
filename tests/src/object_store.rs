//! A mock object store with the conditional writes of S3, Google and Azure. It can lose or delay requests and replies,
//! and does not check signatures.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;
use std::time::Duration;

/// How the store treats requests.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum Habit {
    /// Works correctly.
    #[default]
    Good,
    /// Accepts writes whose precondition fails.
    IgnoresConditions,
    /// Denies access, with a body that quotes the request.
    Denies,
}

/// The store's contents, settings and counters.
#[derive(Default)]
pub struct Inside {
    /// The version and content of each object, by path.
    pub objects: BTreeMap<String, (u64, Vec<u8>)>,
    /// How requests are treated.
    pub habit: Habit,
    /// The percentage of requests that get a fault.
    pub fault_rate: u8,
    /// The number of faults so far.
    pub faults: u64,
    /// The number of writes without a precondition.
    pub unconditional_writes: u64,
    /// The body of every write.
    pub written: Vec<Vec<u8>>,
    /// The seed for the faults of the next request.
    pub seed: u64,
    versions: u64,
}

/// A handle to a running store.
#[derive(Clone)]
pub struct Store {
    /// Its port on 127.0.0.1.
    pub port: u16,
    inside: Arc<Mutex<Inside>>,
}

struct Request {
    method: String,
    path: String,
    headers: BTreeMap<String, String>,
    body: Vec<u8>,
}

fn read(stream: &mut BufReader<TcpStream>) -> Option<Request> {
    let mut lines = stream.lines().map_while(Result::ok).take_while(|line| !line.is_empty());
    let first = lines.next()?;
    let mut words =
        first.split(' ').map(|word| percent_encoding::percent_decode_str(word).decode_utf8_lossy().into_owned());
    let headers: BTreeMap<_, _> = lines
        .filter_map(|line| line.split_once(": ").map(|(name, value)| (name.to_lowercase(), value.to_owned())))
        .collect();
    let mut body = vec![0; headers.get("content-length").map_or(0, |length| length.parse().unwrap())];
    stream.read_exact(&mut body).ok()?;
    Some(Request { method: words.next()?, path: words.next()?, headers, body })
}

impl Inside {
    fn next_rng(&mut self) -> fastrand::Rng {
        let mut rng = fastrand::Rng::with_seed(self.seed);
        self.seed = rng.u64(..);
        rng
    }

    /// Stores a new version of an object.
    pub fn put(&mut self, path: String, body: Vec<u8>) {
        self.versions += 1;
        self.written.push(body.clone());
        self.objects.insert(path, (self.versions, body));
    }

    /// Handles a request. Returns the status, the object's version and the body.
    fn answer(&mut self, Request { method, path, headers, body }: Request) -> (u16, u64, Vec<u8>) {
        let refusal = |status, code| (status, 0, format!("<Error><Code>{code}</Code>{headers:?}</Error>").into_bytes());
        let header = |name: &str| headers.get(name).map(|value| value.trim_matches('"').parse().unwrap_or(0));
        let named = ["x-goog-if-generation-match", "if-match", "if-none-match"].into_iter().find_map(header);
        let (version, stored) = self.objects.get(&path).cloned().unwrap_or_default();
        match (method.as_str(), path.split_once("prefix=")) {
            _ if self.habit == Habit::Denies => refusal(403, "SignatureDoesNotMatch"),
            _ if !path.starts_with("/states") => refusal(404, "NoSuchBucket"),
            ("GET", Some((_, prefix))) => {
                let keys = self
                    .objects
                    .keys()
                    .filter_map(|path| path.strip_prefix("/states/"))
                    .filter(|key| key.starts_with(prefix));
                let entry = |key| {
                    format!(
                        "<Contents><Key>{key}</Key><Size>1</Size><LastModified>2026-01-01T00:00:00Z</LastModified></Contents>"
                    )
                };
                (
                    200,
                    0,
                    format!("<ListBucketResult>{}</ListBucketResult>", keys.map(entry).collect::<String>())
                        .into_bytes(),
                )
            }
            ("GET", _) if version == 0 => refusal(404, "NoSuchKey"),
            ("GET", _) if named == Some(version) => (304, version, Vec::new()),
            ("GET", _) => (200, version, stored),
            ("PUT", _) if self.habit == Habit::Good && named.is_some_and(|named| named != version) => {
                refusal(412, "PreconditionFailed")
            }
            ("PUT", _) => {
                self.unconditional_writes += u64::from(named.is_none());
                self.put(path, body);
                (200, self.versions, Vec::new())
            }
            ("DELETE", _) => (204, self.objects.remove(&path).unwrap_or_default().0, Vec::new()),
            _ => refusal(501, "NotImplemented"),
        }
    }
}

impl Store {
    /// Starts an empty store with the bucket `states`.
    pub fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let store = Self { port: listener.local_addr().unwrap().port(), inside: Arc::default() };
        let connections = std::iter::repeat(store.clone());
        thread::spawn(move || {
            listener
                .incoming()
                .flatten()
                .zip(connections)
                .for_each(|(stream, store)| drop(thread::spawn(move || store.serve(stream))))
        });
        store
    }

    /// Locks its contents.
    pub fn inside(&self) -> MutexGuard<'_, Inside> {
        self.inside.lock().unwrap()
    }

    fn serve(&self, stream: TcpStream) -> Option<()> {
        let mut stream = BufReader::new(stream);
        loop {
            let request = read(&mut stream)?;
            let mut rng = self.inside().next_rng();
            let fault = (rng.u8(..100) < self.inside().fault_rate).then(|| rng.u8(..6));
            self.inside().faults += u64::from(fault.is_some());
            let longest = 2 << rng.u8(..11);
            let delay = Duration::from_millis(rng.u64(..longest));
            let later = || thread::sleep(delay);
            match fault {
                Some(0) => return None,
                Some(1) => stream.get_ref().shutdown(std::net::Shutdown::Both).map(|()| later()).ok()?,
                Some(2) => later(),
                _ => {}
            }
            let (mut status, version, body) = self.inside().answer(request);
            match fault {
                Some(3) => return None,
                Some(4) => later(),
                Some(5) => status = 503,
                _ => {}
            }
            let head = format!(
                "HTTP/1.1 {status} -\r\nETag: \"{version}\"\r\nx-goog-generation: {version}\r\n\
                 Last-Modified: Thu, 01 Jan 2026 00:00:00 GMT\r\nContent-Length: {}\r\n\r\n",
                body.len()
            );
            stream.get_mut().write_all(&[head.into_bytes(), body].concat()).ok()?;
        }
    }
}
