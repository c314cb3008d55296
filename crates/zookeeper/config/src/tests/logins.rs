//! Tests the SASL authentication settings, whose users are in a JAAS file.

use std::path::Path;

use super::*;

const JAAS: &str = r#"
Server {
    org.apache.zookeeper.server.auth.DigestLoginModule required
    user_super="adminsecret"
    user_bob="bobsecret";
};
QuorumServer {
    org.apache.zookeeper.server.auth.DigestLoginModule required
    user_member="membersecret";
};
QuorumLearner {
    org.apache.zookeeper.server.auth.DigestLoginModule required
    username="member"
    password="membersecret";
};
Tickets {
    com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true;
};
"#;

const THREE: &str = "initLimit=10\nsyncLimit=5\nserver.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2\n";

fn load_on(lines: &str, jaas: &str) -> Result<LoadedConfig, Errors> {
    let text = complete(&format!("java.security.auth.login.config=/jaas.conf\n{lines}"));
    let sources = ConfigSources::new().file("zoo.cfg", text.as_bytes()).my_id(1);
    let is_there = |path: &Path| path == Path::new("/jaas.conf");
    sources.config_with_files(&|path| Ok(is_there(path).then(|| jaas.as_bytes().to_vec())))
}

fn load(lines: &str) -> Result<LoadedConfig, Errors> {
    load_on(lines, JAAS)
}

fn check(lines: &str, expected: Expect) {
    expected.assert_eq(&outcome(load(lines)));
}

fn passwords(users: &UserPasswords) -> Vec<(&str, &str)> {
    users.iter().map(|(user, password)| (user.as_str(), password.reveal())).collect()
}

#[test]
fn client_users_come_from_the_jaas_section() {
    let config = load("").unwrap().config.logins;
    let clients = config.clients.expect("the file has a section for them");
    assert_eq!(passwords(&clients), [("bob", "bobsecret"), ("super", "adminsecret")]);
    assert_eq!(config.members, None);
    assert!(!format!("{clients:?}").contains("secret"));
    let lines = "SASLAuthenticationProvider.superPassword=other\nallowSaslFailedClients=true";
    let config = load(lines).unwrap().config.logins;
    assert_eq!(passwords(&config.clients.unwrap())[1], ("super", "other"));
    assert!(config.keeps_failed_clients);
    let config = load("sasl.serverconfig=QuorumServer").unwrap().config.logins;
    assert_eq!(passwords(&config.clients.unwrap()), [("member", "membersecret")]);
}

#[test]
fn jaas_path_accepts_java_url_forms() {
    for path in ["=/jaas.conf", "file:/jaas.conf", "file:///jaas.conf"] {
        let loaded = load(&format!("java.security.auth.login.config={path}")).unwrap();
        assert!(loaded.config.logins.clients.is_some(), "{path}");
    }
}

#[test]
fn members_authenticate_with_passwords() {
    let members = |lines: &str| {
        load(&format!("{THREE}quorum.auth.enableSasl=true\n{lines}")).unwrap().config.logins.members
    };
    let accepting = members("").expect("they can log in");
    let AcceptedPeerCredentials::Users(users) = &accepting.guests else { panic!("{accepting:?}") };
    assert_eq!(passwords(users), [("member", "membersecret")]);
    assert_eq!((accepting.own, accepting.required), (None, false));
    let lines = "quorum.auth.learnerRequireSasl=true\nquorum.auth.serverRequireSasl=true";
    let all = members(lines).expect("they must log in");
    let password = sasl::Password::new("membersecret");
    assert_eq!(all.own, Some(OwnSaslCredentials::Password("member".to_owned(), password)));
    assert!(all.required);
    assert_eq!(load("quorum.auth.enableSasl=true").unwrap().config.logins.members, None);
}

#[test]
#[cfg(not(feature = "kerberos"))]
fn a_build_without_kerberos_refuses_its_sections() {
    let expected = "refused\n/jaas.conf line 16: section Tickets: this build has no Kerberos \
                    (allowed: org.apache.zookeeper.server.auth.DigestLoginModule)\n";
    for lines in ["sasl.serverconfig=Tickets", BY_TICKETS] {
        let lines = format!("{THREE}{lines}");
        assert_eq!(outcome(load(&lines)), expected, "{lines}");
    }
}

#[test]
#[cfg(feature = "kerberos")]
fn members_authenticate_with_kerberos() {
    let load = |jaas: &str, lines: &str| load_on(&format!("{THREE}{BY_TICKETS}\n{lines}"), jaas);
    let refused = load(JAAS, "quorum.auth.learnerRequireSasl=true");
    assert_eq!(
        outcome(refused),
        "refused\n/jaas.conf line 16: section Tickets cannot obtain Kerberos tickets: it has no \
         principal (allowed: useKeyTab=true keyTab=\"FILE\" principal=\"NAME\")\n"
    );
    let jaas = JAAS.replace("useKeyTab=true", "useKeyTab=true keyTab=\"/k\" principal=\"a/b@C\"");
    let lines = "quorum.auth.learnerRequireSasl=true\nserver.realm=D\nkinit=/k/kinit\n\
                 quorum.auth.kerberos.servicePrincipal=zk/_HOST";
    let members = load(&jaas, lines).unwrap().config.logins.members.unwrap();
    let (keytab, principal) = (sasl::Krb5Location::At("/k".to_owned()), Some("a/b@C".to_owned()));
    let krb5 = sasl::Krb5Options {
        principal: principal.clone(),
        cache: None,
        keytab: Some(keytab.clone()),
    };
    let (others, kinit) = ("zk/_HOST".to_owned(), "/k/kinit".to_owned());
    let own = OwnSaslCredentials::Tickets { krb5, others, realm: Some("D".to_owned()), kinit };
    let guests = AcceptedPeerCredentials::Tickets { keytab, principal };
    assert_eq!(members, MemberSaslConfig { guests, required: false, own: Some(own) });
}

#[test]
#[cfg(feature = "kerberos")]
fn javas_kerberos_properties_apply_if_a_section_uses_kerberos() {
    let lines = "java.security.krb5.conf=/jaas.conf\njava.security.krb5.realm=R\njava.security.krb5.kdc=a:b\n";
    assert_eq!(load(lines).unwrap().config.logins.krb5, None);
    let lines = format!("{lines}sasl.serverconfig=Tickets");
    let [file, realm, kdc] = ["/jaas.conf", "R", "a:b"].map(|it| Some(it.to_owned()));
    assert_eq!(
        load(&lines).unwrap().config.logins.krb5,
        Some(sasl::Krb5Properties { file, realm, kdc })
    );
    let missing = outcome(load(&lines.replace("/jaas.conf", "/none")));
    assert!(missing.starts_with("refused") && missing.contains("/none: no such file"), "{missing}");
}

const BY_TICKETS: &str = "quorum.auth.enableSasl=true\n\
                          quorum.auth.server.saslLoginContext=Tickets\n\
                          quorum.auth.learner.saslLoginContext=Tickets";

#[test]
fn missing_jaas_settings_are_reported() {
    check(
        "sasl.serverconfig=Nobody\nSASLAuthenticationProvider.superPassword=x",
        expect![[r#"
        accepted
        /jaas.conf: no section Nobody: clients cannot authenticate with SASL
    "#]],
    );
    check(
        "sasl.serverconfig=QuorumServer\nSASLAuthenticationProvider.superPassword=x",
        expect![[r#"
            accepted
            zoo.cfg line 5: SASLAuthenticationProvider.superPassword: has no effect: the section QuorumServer has no user_super
        "#]],
    );
    check(
        "java.security.auth.login.config=/other.conf",
        expect![[r#"
        refused
        zoo.cfg line 4: java.security.auth.login.config=/other.conf: no such file (allowed: the path of a JAAS file)
    "#]],
    );
    check(
        "quorum.auth.learnerRequireSasl=true",
        expect![[r#"
        refused
        zoo.cfg line 4: quorum.auth.learnerRequireSasl=true: quorum.auth.enableSasl is not true (allowed: quorum.auth.enableSasl=true, or false)
    "#]],
    );
    check(
        "quorum.auth.enableSasl=true\nquorum.auth.serverRequireSasl=true",
        expect![[r#"
        refused
        zoo.cfg line 5: quorum.auth.serverRequireSasl=true: quorum.auth.learnerRequireSasl is not true (allowed: quorum.auth.learnerRequireSasl=true, or false)
    "#]],
    );
    check(
        &format!("{THREE}quorum.auth.enableSasl=true\nquorum.auth.learner.saslLoginContext=Nobody"),
        expect![[r#"
            refused
            zoo.cfg line 9: quorum.auth.enableSasl=true: /jaas.conf has no section Nobody (allowed: true with a JAAS file that has the section Nobody)
        "#]],
    );
    check(
        &format!(
            "{THREE}quorum.auth.enableSasl=true\nquorum.auth.learnerRequireSasl=true\n\
             quorum.auth.learner.saslLoginContext=QuorumServer"
        ),
        expect![[r#"
            refused
            /jaas.conf line 7: section QuorumServer has no username and password (allowed: username="NAME" password="PASSWORD")
        "#]],
    );
    let broken = load_on("", "\nServer {\n  x.DigestLoginModule required user_bob=secret };");
    expect![[r#"
        refused
        /jaas.conf line 3: the name of an option, or a semicolon expected, not } (allowed: Section { class required option="value"; };)
    "#]].assert_eq(&outcome(broken));
}

#[test]
fn users_of_any_module_count_and_properties_are_expanded() {
    let jaas = "Server { org.apache.kafka.common.security.plain.PlainLoginModule required\n\
                username=\"a\" user_a=\"${{x}}-${secret}${/}${\"; };";
    let text = complete("java.security.auth.login.config=/jaas.conf");
    let sources = ConfigSources::new().file("zoo.cfg", text.as_bytes()).flags("-Dsecret=s");
    let is_there = |path: &Path| path == Path::new("/jaas.conf");
    let read = |path: &Path| Ok(is_there(path).then(|| jaas.as_bytes().to_vec()));
    let loaded = sources.config_with_files(&read).unwrap();
    assert_eq!(passwords(&loaded.config.logins.clients.unwrap()), [("a", "${{x}}-s/${")]);
    assert_eq!(loaded.warnings, []);
    let empty = load_on("", "Server { com.example.LdapLoginModule required; };").unwrap();
    assert!(empty.warnings[0].text.contains("no user can authenticate"), "{:?}", empty.warnings);
}

#[test]
fn a_member_warns_until_its_peers_must_authenticate_and_use_tls() {
    let warnings = |lines: &str| {
        let warnings = load(&format!("{THREE}{lines}")).unwrap().warnings;
        warnings.iter().filter(|it| it.text.contains("still accepts peers")).count()
    };
    let sasl = "quorum.auth.enableSasl=true\nquorum.auth.learnerRequireSasl=true\n";
    assert_eq!([sasl, &format!("{sasl}quorum.auth.serverRequireSasl=true")].map(warnings), [1, 0]);
    let tls = "ssl.quorum.keyStore.location=/k.jks\nssl.quorum.trustStore.location=/t.jks\nsslQuorum=true\n";
    assert_eq!([&format!("{tls}portUnification=true"), tls].map(warnings), [1, 0]);
}
