//! The connection between the movers: flipped bits, broken connections, and clients without the
//! right key.

use std::fs;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use kubectl_stateful::mover::event::{Event, FaultKind};
use kubectl_stateful::mover::request::PassKind;

use crate::support::compare::assert_equal;
use crate::support::pair::{Keys, Mover, Pair};
use crate::support::random::Random;

/// The fault that the proxy causes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Damage {
    /// One bit is flipped.
    Flip,
    /// All connections break.
    Cut,
}

/// Forwards connections to a port and causes the fault after this many bytes in one direction.
fn proxy(to: u16, harm: Damage, after: i64) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let left = Arc::new(AtomicI64::new(after));
    std::thread::spawn(move || {
        for client in listener.incoming() {
            let (Ok(client), Ok(server)) = (client, TcpStream::connect(("127.0.0.1", to))) else {
                return;
            };
            for (from, to) in [
                (client.try_clone().unwrap(), server.try_clone().unwrap()),
                (server, client),
            ] {
                let left = Arc::clone(&left);
                std::thread::spawn(move || forward(from, to, harm, &left));
            }
        }
    });
    port
}

fn forward(mut from: TcpStream, mut to: TcpStream, harm: Damage, left: &AtomicI64) {
    let mut buffer = vec![0; 16 * 1024];
    while let Ok(read @ 1..) = from.read(&mut buffer) {
        let before = left.fetch_sub(i64::try_from(read).unwrap(), Ordering::Relaxed);
        if let Ok(at) = usize::try_from(before)
            && at < read
        {
            match harm {
                Damage::Flip => buffer[at] ^= 0x10,
                Damage::Cut => break,
            }
        }
        if (before < 0 && harm == Damage::Cut) || to.write_all(&buffer[..read]).is_err() {
            break;
        }
    }
    let _ = to.shutdown(std::net::Shutdown::Both);
    let _ = from.shutdown(std::net::Shutdown::Both);
}

#[test]
fn a_byte_that_flips_in_transit_fails_the_pass_and_is_never_written() {
    let mut random = Random::new(31);
    let pair = Pair::new();
    for number in 0..6 {
        fs::write(pair.source.join(number.to_string()), random.bytes(200_000)).unwrap();
    }
    for round in 0..8 {
        let harm = if round % 3 == 0 {
            Damage::Cut
        } else {
            Damage::Flip
        };
        let keys = Keys::new();
        let (receiver, port) = pair.receiver(&keys).unwrap();
        // In the handshake, the listing or the first blocks; or anywhere.
        let after = if round % 2 == 0 {
            random.below(4_000)
        } else {
            random.below(1_200_000)
        };
        let through = proxy(port, harm, i64::try_from(after).unwrap());
        let sent = Mover::start(
            "send",
            &pair.send_request(&keys, through, PassKind::Live),
            None,
        )
        .end();
        let context = format!("round {round}, {harm:?} after {after}: {sent:?}");
        let Some(Event::Failed { kind, .. }) = sent else {
            panic!("{context}")
        };
        assert!(
            matches!(kind, FaultKind::Connection | FaultKind::Protocol),
            "{context}"
        );
        drop(receiver);
        for number in 0..6 {
            let Ok(copied) = fs::read(pair.target.join(number.to_string())) else {
                continue;
            };
            let source = fs::read(pair.source.join(number.to_string())).unwrap();
            // A page is either correct or empty: a killed receiver may have written only a part of
            // a block.
            for (copied, source) in copied.chunks(4096).zip(source.chunks(4096)) {
                assert!(
                    copied == source || copied.iter().all(|byte| *byte == 0),
                    "{context}: file {number}"
                );
            }
        }
        fs::remove_dir_all(&pair.target).unwrap();
        fs::create_dir(&pair.target).unwrap();
    }
    pair.last().unwrap();
    assert_equal(&pair.source, &pair.target, "through a working connection");
}

#[test]
fn clients_without_the_right_key_are_refused_and_do_not_disturb() {
    let pair = Pair::new();
    fs::write(pair.source.join("a"), b"a").unwrap();
    let keys = Keys::new();
    let (receiver, port) = pair.receiver(&keys).unwrap();
    let mut silent = TcpStream::connect(("127.0.0.1", port)).unwrap();
    let mut rude = TcpStream::connect(("127.0.0.1", port)).unwrap();
    rude.write_all(b"GET / HTTP/1.1\r\n\r\n").unwrap();
    // A sender that knows the receiver's public key but has another private key is refused.
    let mut request = pair.send_request(&Keys::new(), port, PassKind::Live);
    request.peer = keys.receiver.public;
    let Some(Event::Failed {
        kind: FaultKind::Connection,
        ..
    }) = Mover::start("send", &request, None).end()
    else {
        panic!("a sender with a wrong key was served");
    };
    // A sender refuses a receiver with another key.
    let mut request = pair.send_request(&keys, port, PassKind::Live);
    request.peer = Keys::new().receiver.public;
    let Some(Event::Failed {
        kind: FaultKind::Connection,
        ..
    }) = Mover::start("send", &request, None).end()
    else {
        panic!("a receiver with a wrong key was spoken to");
    };
    assert!(fs::read_dir(&pair.target).unwrap().next().is_none());
    let sent = Mover::start(
        "send",
        &pair.send_request(&keys, port, PassKind::Final),
        None,
    )
    .end();
    assert!(matches!(sent, Some(Event::Done(_))), "{sent:?}");
    assert!(matches!(receiver.end(), Some(Event::Received { .. })));
    assert_equal(&pair.source, &pair.target, "with other clients");
    let _ = silent.write_all(b"?");
}

#[test]
fn connections_from_another_address_cannot_block_the_sender() {
    use rustix::net::{AddressFamily, SocketType, bind, connect, socket};
    let pair = Pair::new();
    fs::write(pair.source.join("a"), b"a").unwrap();
    let keys = Keys::new();
    let (receiver, port) = pair.receiver(&keys).unwrap();
    let address = |last: u8, port: u16| std::net::SocketAddr::from(([127, 0, 0, last], port));
    let stranger = |_| {
        let socket = socket(AddressFamily::INET, SocketType::STREAM, None).unwrap();
        bind(&socket, &address(2, 0))
            .and_then(|()| connect(&socket, &address(1, port)))
            .unwrap();
        socket
    };
    let _silent: Vec<_> = (0..200).map(stranger).collect();
    let sent = Mover::start(
        "send",
        &pair.send_request(&keys, port, PassKind::Final),
        None,
    )
    .end();
    assert!(matches!(sent, Some(Event::Done(_))), "{sent:?}");
    assert!(matches!(receiver.end(), Some(Event::Received { .. })));
}
