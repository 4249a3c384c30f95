//! A small HTTP server whose life, answers and slowness a test decides.

use std::{
    net::SocketAddr,
    os::fd::{AsFd as _, OwnedFd},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpSocket, TcpStream},
    sync::watch,
    task::JoinHandle,
    time::Instant,
};

#[derive(Debug, Clone)]
pub struct Page {
    pub status: u16,
    pub headers: String,
    pub body: String,
    pub delay: Duration,
}

impl Page {
    pub fn ok(body: &str) -> Self {
        Self { status: 200, headers: String::new(), body: body.into(), delay: Duration::ZERO }
    }
}

pub struct Web {
    pub address: SocketAddr,
    page: watch::Sender<Page>,
    /// Requests beside health checks (`/check`).
    pub served: Arc<AtomicU64>,
    task: JoinHandle<()>,
    port: OwnedFd,
}

impl Web {
    pub async fn start(page: Page) -> Self {
        // Bound until the tests end, so that nobody else is given the port while the server is stopped.
        let reserved = Box::leak(Box::new(bound("127.0.0.1:0".parse().unwrap())));
        Self::at(reserved.local_addr().unwrap(), page).await
    }

    pub async fn at(address: SocketAddr, page: Page) -> Self {
        let listener = bound(address).listen(1024).unwrap();
        let address = listener.local_addr().unwrap();
        let ((page, shown), served) = (watch::channel(page), Arc::new(AtomicU64::new(0)));
        let port = listener.as_fd().try_clone_to_owned().unwrap();
        let task = tokio::spawn(accept(listener, shown, served.clone()));
        Self { address, page, served, task, port }
    }

    /// Also for requests that wait for their answer.
    pub fn set(&self, page: Page) {
        self.page.send_replace(page);
    }

    pub fn count(&self) -> u64 {
        self.served.load(Ordering::SeqCst)
    }

    /// Ends it; connections in work are cut.
    pub async fn stop(self) {
        self.task.abort();
        let _cancelled = self.task.await;
        // Closing is not enough: a child that another test has just forked holds the socket until it executes its program.
        rustix::net::shutdown(&self.port, rustix::net::Shutdown::Both).unwrap();
    }
}

fn bound(address: SocketAddr) -> TcpSocket {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_reuseaddr(true).unwrap();
    socket.bind(address).unwrap();
    socket
}

async fn accept(listener: TcpListener, page: watch::Receiver<Page>, served: Arc<AtomicU64>) {
    let mut work = tokio::task::JoinSet::new();
    loop {
        let Ok((stream, _)) = listener.accept().await else { continue };
        work.spawn(answer(stream, page.clone(), served.clone()));
        while work.try_join_next().is_some() {}
    }
}

async fn answer(mut stream: TcpStream, mut page: watch::Receiver<Page>, served: Arc<AtomicU64>) {
    let mut head = Vec::new();
    let mut byte = [0_u8; 512];
    while !head.windows(4).any(|w| w == b"\r\n\r\n") {
        match stream.read(&mut byte).await {
            Ok(n) if n > 0 => head.extend_from_slice(&byte[..n]),
            _ => return,
        }
    }
    if head.starts_with(b"PUT /upload/") {
        let text = String::from_utf8_lossy(&head).into_owned();
        let size: u64 = text["PUT /upload/".len()..].split(' ').next().unwrap().parse().unwrap();
        let rest = size - (head.len() - text.find("\r\n\r\n").unwrap() - 4) as u64;
        // It counts only if all of it arrives.
        if tokio::io::copy(&mut (&mut stream).take(rest), &mut tokio::io::sink()).await.ok() != Some(rest) {
            return;
        }
    }
    if head.starts_with(b"GET /download") {
        // A piece every 100 ms, until the page is set.
        page.mark_unchanged();
        let _gone = stream.write_all(b"HTTP/1.1 200 X\r\nconnection: close\r\n\r\n").await;
        while !page.has_changed().unwrap_or(true) && stream.write_all(&[b'.'; 40_000]).await.is_ok() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        let _gone = stream.write_all(b"complete").await;
        return;
    }
    for (path, begun) in [
        ("/socket", "101 X\r\nconnection: upgrade\r\nupgrade: x"),
        ("/events", "200 X\r\ntransfer-encoding: chunked"),
        ("/unchunked", "200 X\r\nconnection: close"),
    ] {
        if head.starts_with(format!("GET {path}").as_bytes()) {
            let _gone = stream.write_all(format!("HTTP/1.1 {begun}\r\n\r\n").as_bytes()).await;
            let _closed = tokio::io::copy(&mut stream, &mut tokio::io::sink()).await;
            return;
        }
    }
    if !head.starts_with(b"GET /check") {
        served.fetch_add(1, Ordering::SeqCst);
        let asked = Instant::now();
        loop {
            let delay = page.borrow_and_update().delay;
            tokio::select! {
                () = tokio::time::sleep_until(asked + delay) => break,
                Ok(()) = page.changed() => {}
            }
        }
    }
    let page = page.borrow().clone();
    let text = format!(
        "HTTP/1.1 {} X\r\n{}content-length: {}\r\nconnection: close\r\n\r\n{}",
        page.status,
        page.headers,
        page.body.len(),
        page.body
    );
    let _gone = stream.write_all(text.as_bytes()).await;
    let _gone = stream.shutdown().await;
}

/// One request without retries: status and body.
pub async fn get(address: SocketAddr, extra: &str) -> std::io::Result<(u16, String)> {
    let mut stream = TcpStream::connect(address).await?;
    stream
        .write_all(format!("GET / HTTP/1.1\r\nhost: x\r\n{extra}connection: close\r\n\r\n").as_bytes())
        .await?;
    let mut text = String::new();
    stream.read_to_string(&mut text).await?;
    let status = text.split(' ').nth(1).and_then(|s| s.parse().ok());
    let status = status.ok_or_else(|| std::io::Error::other(format!("no status in {text:?}")))?;
    Ok((status, text.split_once("\r\n\r\n").map(|(_, body)| body.to_owned()).unwrap_or_default()))
}
