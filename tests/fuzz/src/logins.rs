//! SASL authentication. A token that was made without the password must never authenticate, however
//! its bytes are split. No JAAS file may crash the server.

use sasl::members::{AuthStep, MemberAuthAcceptor, MemberAuthError, MemberAuthInitiator};
use sasl::{
    Acceptor, AcceptorStep, BETWEEN_SERVERS, DigestAcceptor, DigestInitiator, Initiator,
    InitiatorStep, JaasConfig, Password,
};

fn accounts() -> DigestAcceptor {
    DigestAcceptor::new(BETWEEN_SERVERS, [("a".to_owned(), Password::new("b"))].into(), [7; 32])
}

fn client() -> DigestInitiator {
    DigestInitiator::new(BETWEEN_SERVERS, "a", Password::new("b"), [1; 16])
}

/// Passes the bytes to the client and to the server in place of each SASL token, and also uses them
/// as packets between members, as a Kerberos token and as rules for Kerberos names.
pub(crate) fn tokens(data: &[u8]) {
    let (mut login, mut initiator) = (accounts().begin(1), client());
    assert!(!matches!(login.step(data), Ok(AcceptorStep::Accepted(_))));
    assert!(!matches!(login.step(data), Ok(AcceptorStep::Accepted(_))));
    assert!(login.step(data).is_err(), "the login is over");
    if let Ok(InitiatorStep::Send(proof)) = initiator.step(data) {
        assert!(proof.starts_with(b"charset=utf-8,username=\"a\""));
    }
    assert!(initiator.step(data).is_err(), "the server has not proved anything");
    packets(data);
    kerberos::fuzz(data);
}

/// The behaviour of each side must not depend on how the bytes are split.
fn packets(data: &[u8]) {
    let (start, end) = data.split_at(data.len() / 2);
    for required in [true, false] {
        let acceptor = || MemberAuthAcceptor::new(accounts().begin(1), required);
        let (mut whole, mut cut) = (acceptor(), acceptor());
        let all = run(&mut |inbound| whole.step(inbound), &[data]);
        let pieces = run(&mut |inbound| cut.step(inbound), &[start, end]);
        assert_eq!(all, pieces);
        assert!(!required || all.is_none(), "the client is not authenticated");
    }
    let initiator = || MemberAuthInitiator::new(Box::new(client())).0;
    let (mut whole, mut cut) = (initiator(), initiator());
    let all = run(&mut |inbound| whole.step(inbound), &[data]);
    assert_eq!(all, run(&mut |inbound| cut.step(inbound), &[start, end]));
    assert_eq!(all, None, "the other side does not know the password");
}

/// Feeds the pieces to one side of the authentication exchange. If that side accepts its peer,
/// returns the bytes that follow the exchange.
fn run(
    step: &mut dyn FnMut(&mut Vec<u8>) -> Result<AuthStep, MemberAuthError>,
    pieces: &[&[u8]],
) -> Option<Vec<u8>> {
    let mut inbound = Vec::new();
    for (index, piece) in pieces.iter().enumerate() {
        inbound.extend_from_slice(piece);
        loop {
            let before = inbound.len();
            match step(&mut inbound) {
                Ok(AuthStep::Read) => break,
                Ok(AuthStep::Send(_)) => assert!(inbound.len() < before, "a packet was taken"),
                Ok(AuthStep::Proceed(_)) => {
                    pieces[index + 1..].iter().for_each(|piece| inbound.extend_from_slice(piece));
                    return Some(inbound);
                }
                Err(_) => return None,
            }
        }
    }
    None
}

/// Parses the bytes as a JAAS file.
pub(crate) fn jaas(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    match JaasConfig::parse(&text) {
        Ok(jaas) => jaas.names().for_each(|name| {
            let section = jaas.section(name).expect("it has a name");
            assert!(section.users().len() <= data.len());
        }),
        Err(error) => assert!(error.line as usize <= text.matches('\n').count() + 1),
    }
}
