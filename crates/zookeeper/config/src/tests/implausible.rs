//! Tests the warnings about values that are well-formed but cannot be meant.

use super::*;

/// The warnings for each line, when it is added to a minimal file. `&` separates several lines.
fn warnings(lines: &[&str]) -> String {
    let of_line = |line: &&str| {
        let file = complete(&line.replace('&', "\n"));
        let loaded = ConfigSources::new().file("zoo.cfg", file.as_bytes()).my_id(1).config();
        let warnings = loaded.expect(line).warnings.into_iter();
        warnings.filter(|it| !it.text.contains("already set")).map(|it| format!("{}\n", it.text))
    };
    lines.iter().flat_map(of_line).collect()
}

fn check_each(lines: &[&str], expected: Expect) {
    for line in lines {
        assert_eq!(warnings(&[line]).lines().count(), 1, "{line}: {}", warnings(&[line]));
    }
    expected.assert_eq(&warnings(lines));
}

#[test]
fn lists_with_other_separators_or_unknown_words() {
    let lines = [
        "4lw.commands.whitelist=ruok mntr",
        "4lw.commands.whitelist=ruok;mntr",
        "4lw.commands.whitelist=ruok,mtnr",
        "4lw.commands.whitelist=RUOK",
        "4lw.commands.whitelist=all",
        "quorate.http.allowedHosts=a.example b.example",
        "ssl.ciphersuites=TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384",
    ];
    check_each(
        &lines,
        expect![[r#"
        4lw.commands.whitelist=ruok mntr: only commas separate the items of a list
        4lw.commands.whitelist=ruok;mntr: only commas separate the items of a list
        4lw.commands.whitelist=ruok,mtnr: there is no four-letter word mtnr
        4lw.commands.whitelist=RUOK: there is no four-letter word RUOK; write it in lower case
        4lw.commands.whitelist=all: there is no four-letter word all; * enables all words
        quorate.http.allowedHosts=a.example b.example: only commas separate the items of a list
        ssl.ciphersuites=TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384: only commas separate the items of a list
    "#]],
    );
}

#[test]
fn syntax_of_other_formats() {
    let lines = [
        "4lw.commands.whitelist=\"*\"",
        "4lw.commands.whitelist=* # for monitoring",
        "dataLogDir=/log # fast disk",
        "dataLogDir=/log ssl.keyStore.password=S3cret",
        "dataLogDir=/log;",
        "dataLogDir=/zk\\txn",
        "dataLogDir=/srv/${NAME}/log",
        "dataLogDir=/srv/$USER/log",
        "dataLogDir=/d/version-2/",
        "ssl.keyStore.location=~/key.jks",
        "superUser={{ admin }}",
        "ssl.keyStore.password='S3cret'",
        "ssl.keyStore.password=${S3cret}",
    ];
    check_each(
        &lines,
        expect![[r#"
        4lw.commands.whitelist="*": the quotes are part of the value
        4lw.commands.whitelist=* ...: the comment is part of the value; move it to a line of its own
        dataLogDir=/log ...: the comment is part of the value; move it to a line of its own
        dataLogDir=/log ...: the next setting is part of the value; move it to a line of its own
        dataLogDir=/log;: the semicolon is part of the path
        dataLogDir=/zk\txn: a backslash starts an escape, such as \t; write / or \\
        dataLogDir=/srv/${NAME}/log: variables are not expanded, so this text is used as it is
        dataLogDir=/srv/$USER/log: variables are not expanded, so this text is used as it is
        dataLogDir=/d/version-2/: the server appends version-2 itself, so it does not find the files that are directly in this directory; name the parent
        ssl.keyStore.location=~/key.jks: ~ is not expanded, so this is a directory named ~
        superUser={{ admin }}: variables are not expanded, so this text is used as it is
        ssl.keyStore.password=***: the quotes are part of the value
        ssl.keyStore.password=***: variables are not expanded, so this text is used as it is
    "#]],
    );
}

#[test]
fn super_users_that_no_client_can_be() {
    let lines = [
        "DigestAuthenticationProvider.superDigest=S3cret",
        "DigestAuthenticationProvider.superDigest=super:S3cret",
        "DigestAuthenticationProvider.superDigest=lK75jTNcA+U9vtVEw5vB51mj/w4=",
        "DigestAuthenticationProvider.superDigest=super:lK75jTNcA+U9vtVEw5vB51mj/w4",
        "DigestAuthenticationProvider.superDigest=super:S3cret->super:lK75jTNcA+U9vtVEw5vB51mj/w4=",
        "DigestAuthenticationProvider.superDigest=super:lK75jTNcA+U9vtVEw5vB51mj/w4=&\
         DigestAuthenticationProvider.digestAlg=SHA-256",
    ];
    let expected = warnings(&lines[..1]);
    expect![[r#"
        DigestAuthenticationProvider.superDigest=***: no client can become the super user; write USER:HASH, where HASH is the Base64 of the digestAlg hash of USER:PASSWORD, not the password itself
    "#]].assert_eq(&expected);
    lines.iter().for_each(|line| assert_eq!(warnings(&[line]), expected, "{line}"));
    check_each(
        &["X509AuthenticationProvider.superUser=admin"],
        expect![[r#"
        X509AuthenticationProvider.superUser=admin: matches no certificate; write the whole subject, such as CN=admin,O=example
    "#]],
    );
}

#[test]
fn numbers_in_another_unit() {
    let lines = [
        "tickTime=2",
        "tickTime=2000000",
        "minSessionTimeout=4",
        "minSessionTimeout=0&maxSessionTimeout=180",
        "syncLimit=5000",
        "cnxTimeout=20",
        "autopurge.purgeInterval=3600",
        "preAllocSize=67108864",
        "snapSizeLimitInKb=4",
        "jute.maxbuffer=4",
        "quorate.memoryBudget=16384",
        "quorate.maxTreeBytes=512",
    ];
    check_each(
        &lines,
        expect![[r#"
        tickTime=2: the unit is milliseconds, not seconds
        tickTime=2000000: the unit is milliseconds, so a tick is 10 minutes or more
        minSessionTimeout=4: the unit is milliseconds, not seconds or ticks, so this is less than one tick
        maxSessionTimeout=180: the unit is milliseconds, not seconds or ticks, so this is less than one tick
        syncLimit=5000: the unit is ticks, so a silent leader is replaced only after 250 minutes
        cnxTimeout=20: the unit is milliseconds, not seconds
        autopurge.purgeInterval=3600: the unit is hours, so this is 150 days
        preAllocSize=67108864: the unit is KiB, so each log takes 4 GiB or more
        snapSizeLimitInKb=4: the unit is KiB, so a snapshot follows every few writes
        jute.maxbuffer=4: the unit is bytes, so all but the smallest requests are refused
        quorate.memoryBudget=16384: the unit is bytes; add k, m or g
        quorate.maxTreeBytes=512: the unit is bytes; add k, m or g
    "#]],
    );
}

#[test]
fn settings_that_others_defeat() {
    let lines = [
        "quorate.memoryBudget=1g&quorate.maxTreeBytes=2g",
        "enforce.auth.schemes=digest",
        "ensembleAuthName=prod",
        "metricsProvider.httpPort=7000",
        "DigestAuthenticationProvider.superDigest=super:lK75jTNcA+U9vtVEw5vB51mj/w4=&\
         DigestAuthenticationProvider.enabled=false",
        "initLimit=5&syncLimit=2&server.1=a:1:2&server.2=0.0.0.0:1:2&server.3=c:1:2",
        "initLimit=5&syncLimit=2&server.1=0.0.0.0:1:2&server.2=b:1:2&server.3=c:1:2&\
         reconfigEnabled=true",
    ];
    check_each(
        &lines,
        expect![[r#"
        quorate.maxTreeBytes=2g: can never be reached, because quorate.memoryBudget is lower
        enforce.auth.schemes=digest: has no effect without enforce.auth.enabled=true
        ensembleAuthName=prod: has no effect without an authProvider.* that names EnsembleAuthenticationProvider
        metricsProvider.httpPort=7000: has no effect without the Prometheus class in metricsProvider.className
        DigestAuthenticationProvider.superDigest=***: has no effect without DigestAuthenticationProvider.enabled=true
        server.2=0.0.0.0:1:2: this address is the local machine, but myid is 1; name the host
        reconfigEnabled=true: the other members will copy the wildcard address of server.1, and then cannot reach it; name the host, and set quorumListenOnAllIPs=true
    "#]],
    );
}

#[test]
fn unusual_values_that_are_meant_cause_no_warning() {
    let lines = [
        "tickTime=2000&initLimit=30000&syncLimit=10&maxSessionTimeout=60000000&snapCount=3000000",
        "preAllocSize=131072&autopurge.purgeInterval=720&jute.maxbuffer=0x9fffff",
        "tickTime=10&minSessionTimeout=20&syncLimit=2000&autopurge.purgeInterval=90d",
        "minSessionTimeout=-1&maxSessionTimeout=-1&preAllocSize=1&snapSizeLimitInKb=0",
        "4lw.commands.whitelist=stat, ruok ,conf, isro,",
        "4lw.commands.whitelist=",
        "4lw.commands.whitelist=*, kill",
        "dataLogDir=/mnt/My Disk/zk#1/a$b",
        "ssl.keyStore.password=a #b ${c $d tickTime=1",
        "X509AuthenticationProvider.superUser=CN=admin, OU=Team #1, O=Example Inc.",
        "DigestAuthenticationProvider.superDigest=admin:lK75jTNcA+U9vtVEw5vB51mj/w4=",
        "DigestAuthenticationProvider.superDigest=",
        "DigestAuthenticationProvider.digestAlg=SHA-256&DigestAuthenticationProvider.superDigest=\
         super:wjySwxg860UATFtciuZ1lpzrCHrPeov6SPu/ZD56uig=",
        "enforce.auth.enabled=false&enforce.auth.schemes=digest",
        "quorate.http.allowedHosts=a.example:8080, [::1]",
        "quorate.maxAclBytes=4096&quorate.maxWatchBytes=4k",
        "initLimit=5&syncLimit=2&server.1=0.0.0.0:1:2&server.2=b:1:2&server.3=c:1:2",
        "initLimit=5&syncLimit=2&server.1=0.0.0.0:1:2&server.2=0.0.0.0:3:4&server.3=0.0.0.0:5:6",
    ];
    lines.iter().for_each(|line| assert_eq!(warnings(&[line]), "", "{line}"));
}

proptest! {
    #[test]
    fn no_warning_shows_a_secret(before in "[\"'${#: ]{0,3}", after in "[\"'}=: ]{0,3}") {
        for key in keys::all().filter(|key| key.kind == ValueType::Secret) {
            let shown = outcome(load_lines(&format!("{}={before}S3cret{after}", key.name)));
            prop_assert!(!shown.contains("S3cret"), "{shown}");
        }
    }
}
