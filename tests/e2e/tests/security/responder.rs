//! A CA whose certificates name an OCSP responder on loopback.
//!
//! `openssl ocsp` creates the responses. It is not run as a server, because it would listen on all
//! addresses of the machine. Instead, a test thread accepts the requests and passes them to
//! `openssl ocsp`.

use anyhow::{Context, Result, ensure};
use e2e::servers::repository_root;
use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use tempfile::TempDir;

/// The OCSP responder and a directory for certificates. The responder runs until the process exits.
pub(crate) struct Responder {
    folder: Arc<TempDir>,
    address: SocketAddr,
    asked: Arc<AtomicUsize>,
}

impl Responder {
    /// Starts a responder that reports serial number 1 as good and serial number 2 as revoked.
    pub(crate) fn start() -> Result<Responder> {
        let directory = Arc::new(tempfile::tempdir()?);
        fs::write(directory.path().join("index"), INDEX)?;
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let asked = Arc::new(AtomicUsize::new(0));
        let responder = Responder {
            address: listener.local_addr()?,
            folder: directory,
            asked: Arc::clone(&asked),
        };
        let directory = Arc::clone(&responder.folder);
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                asked.fetch_add(1, Ordering::Relaxed);
                if let Err(error) = answer(stream, directory.path()) {
                    eprintln!("the responder gave no answer: {error:#}");
                }
            }
        });
        Ok(responder)
    }

    /// The number of requests received.
    pub(crate) fn asked(&self) -> usize {
        self.asked.load(Ordering::Relaxed)
    }

    /// Creates a key store whose certificate has this serial number. The certificate's OCSP URL
    /// points to `path` on this responder.
    pub(crate) fn sign(&self, number: u32, path: &str) -> Result<PathBuf> {
        self.sign_for(number, &format!("http://{}{path}", self.address))
    }

    /// A key store whose certificate has this serial number and names the responder at `address`.
    pub(crate) fn sign_for(&self, number: u32, address: &str) -> Result<PathBuf> {
        let file = tempfile::Builder::new().suffix(".pem").tempfile_in(self.folder.path())?;
        let (_, path) = file.keep()?;
        let shown = path.display().to_string();
        let curve = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"];
        let subject = format!("/CN={number}");
        let request = ["req", "-new", "-subj", &subject, "-keyout", &shown];
        let request = openssl(&[&request[..], &curve].concat(), b"")?;
        let extensions = self.folder.path().join("extensions");
        let names = "subjectAltName=IP:127.0.0.1,DNS:localhost"; // ZooKeeper 3.8 checks them
        fs::write(&extensions, format!("{names}\nauthorityInfoAccess=OCSP;URI:{address}\n"))?;
        let (number, extensions) = (number.to_string(), extensions.display().to_string());
        let (issuer, key) = signer();
        let sign = ["x509", "-req", "-CA", &issuer, "-CAkey", &key, "-set_serial", &number];
        let sign = [&sign[..], &["-days", "30", "-extfile", &extensions]].concat();
        let certificate = openssl(&sign, &request)?;
        fs::OpenOptions::new().append(true).open(&path)?.write_all(&certificate)?;
        Ok(path)
    }
}

/// The path of one of the CA's files.
pub(crate) fn authority(name: &str) -> PathBuf {
    repository_root().join("tests/e2e/testdata/revocation").join(name)
}

/// The CA's certificate and key.
fn signer() -> (String, String) {
    let path = |name: &str| authority(name).display().to_string();
    (path("authority.pem"), path("authority.key"))
}

/// Runs `openssl` with this input, and returns what it prints.
pub(crate) fn openssl(arguments: &[&str], input: &[u8]) -> Result<Vec<u8>> {
    let mut child = Command::new("openssl")
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .context("openssl")?;
    child.stdin.take().context("no input")?.write_all(input)?;
    let output = child.wait_with_output()?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "openssl {arguments:?}: {errors}");
    Ok(output.stdout)
}

/// Responds to one request. Java puts short requests into the URL path; Quorate sends them as the
/// body.
fn answer(stream: TcpStream, directory: &Path) -> Result<()> {
    let mut reader = BufReader::new(&stream);
    let (mut request, mut line, mut length) = (String::new(), String::new(), 0);
    reader.read_line(&mut request)?;
    while reader.read_line(&mut line)? > 2 {
        let header = line.to_ascii_lowercase();
        if let Some(value) = header.strip_prefix("content-length:") {
            length = value.trim().parse()?;
        }
        line.clear();
    }
    let path = request.split(' ').nth(1).context("no path")?;
    let mut question = vec![0; length];
    reader.read_exact(&mut question)?;
    if request.starts_with("GET ") {
        let text = path.trim_start_matches('/');
        let text = text.replace("%2B", "+").replace("%2F", "/").replace("%3D", "=");
        question = openssl(&["base64", "-d", "-A"], text.as_bytes())?;
    }
    let answer = match path {
        "/expired" => fs::read(authority("expired.der"))?,
        _ => respond(&question, directory)?,
    };
    let head = format!(
        "HTTP/1.1 200 OK\r\nContent-Type: application/ocsp-response\r\nContent-Length: {}\r\n\r\n",
        answer.len()
    );
    (&stream).write_all(&[head.as_bytes(), &answer].concat())?;
    Ok(())
}

fn respond(question: &[u8], directory: &Path) -> Result<Vec<u8>> {
    let path = |name: &str| directory.join(name).display().to_string();
    let (index, question_file, answer_file) = (path("index"), path("question"), path("answer"));
    fs::write(&question_file, question)?;
    let (issuer, key) = signer();
    let store = ["ocsp", "-index", &index, "-CA", &issuer, "-rsigner", &issuer, "-rkey", &key];
    let files = ["-reqin", &question_file, "-respout", &answer_file, "-nmin", "5"];
    openssl(&[&store[..], &files].concat(), b"")?;
    Ok(fs::read(answer_file)?)
}

/// The OpenSSL CA index: status, expiry, revocation, serial number, file and subject.
const INDEX: &str = "V\t361231000000Z\t\t01\tunknown\t/CN=1\n\
                     R\t361231000000Z\t260203040506Z,keyCompromise\t02\tunknown\t/CN=2\n";
