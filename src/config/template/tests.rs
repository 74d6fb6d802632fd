//! Common templates, with the interfaces of a machine that runs containers.

use super::{Flags, Interface, expand};

fn interfaces() -> Vec<Interface> {
    let up = Flags::IFF_UP.union(Flags::IFF_BROADCAST);
    let rows = [
        (
            "lo",
            "127.0.0.1",
            8,
            Flags::IFF_UP.union(Flags::IFF_LOOPBACK),
        ),
        ("docker0", "172.17.0.1", 16, up),
        ("ens5", "10.0.2.15", 24, up),
        ("ens5", "fe80::1", 64, up),
        ("ens6", "203.0.113.7", 24, up),
        ("ens6", "192.168.33.10", 24, up),
        ("ens7", "8.8.4.4", 24, up),
        ("ens8", "10.9.0.1", 16, Flags::IFF_BROADCAST),
    ];
    let one = |(name, addr, bits, flags): (&str, &str, u32, Flags)| Interface {
        name: name.to_owned(),
        addr: addr.parse().unwrap(),
        bits,
        flags,
        is_default: name == "ens5",
    };
    rows.map(one).to_vec()
}

#[test]
fn templates_match_go_sockaddr() {
    let rows = [
        ("10.0.0.1", "10.0.0.1"),
        ("{{ GetPrivateIP }}", "10.0.2.15"),
        ("{{GetPublicIP}}", "8.8.4.4"),
        ("{{ GetInterfaceIP \"ens6\" }}", "192.168.33.10"),
        ("{{ GetInterfaceIP \"eth9\" }}", ""),
        (
            "127.0.0.1 {{ GetInterfaceIP `docker0` }}",
            "127.0.0.1 172.17.0.1",
        ),
        (
            "{{ GetPrivateInterfaces | exclude \"network\" \"10.0.2.0/24\" | attr \"address\" }}",
            "172.17.0.1",
        ),
        (
            "{{ GetPrivateInterfaces | exclude \"network\" \"172.17.0.1/16|10.0.2.0/24\" | attr \"address\"}}",
            "192.168.33.10",
        ),
        (
            "{{ GetPrivateInterfaces | include \"network\" \"192.168.0.0/16\" | attr \"address\" }}",
            "192.168.33.10",
        ),
        (
            "{{range GetAllInterfaces | include \"name\" \"^ens\" | include \"flags\" \"forwardable|up\" \
             | include \"type\" \"IPv4\" }}{{. | attr \"address\" }} {{end}}",
            "10.0.2.15 203.0.113.7 192.168.33.10 8.8.4.4 10.9.0.1 ",
        ),
        (
            "{{ GetAllInterfaces | sort \"-name\" | attr \"name\" }}",
            "lo",
        ),
        (
            "{{ GetDefaultInterfaces | include \"type\" \"ipv4\" | join \"address\" \",\" }}",
            "10.0.2.15",
        ),
        (
            "{{ GetAllInterfaces | sort \"size,address\" | limit 2 | join \"name\" \" \" }}",
            "lo ens8",
        ),
        (
            "{{ GetAllInterfaces | offset -1 | attr \"address\" }}",
            "10.9.0.1",
        ),
        (
            "{{ GetPrivateInterfaces | math \"network\" \"+1\" | attr \"address\" }}",
            "10.0.2.1",
        ),
        (
            "{{ GetPrivateInterfaces | math \"network\" \"-1\" | attr \"address\" }}",
            "10.0.2.255",
        ),
        (
            "{{ GetPrivateInterfaces | math \"address\" \"-16\" | attr \"address\" }}",
            "10.0.1.255",
        ),
        ("a {{- \" \" -}} b {{ GetPrivateIP }}", "a b 10.0.2.15"),
    ];
    for (text, wanted) in rows {
        assert_eq!(expand(text, &interfaces()).as_deref(), Ok(wanted), "{text}");
    }
}

#[test]
fn invalid_template_is_explained() {
    let rows = [
        ("{{ GetPrivateIP", "not closed by }}"),
        (
            "{{ GetPrivatIP }}",
            "unknown function GetPrivatIP; did you mean GetPrivateIP?",
        ),
        (
            "{{ GetInterfaceIP }}",
            "calls GetInterfaceIP with the wrong arguments",
        ),
        (
            "{{ GetPrivateInterfaces }}",
            "end it with | attr \"address\"",
        ),
        (
            "{{ GetAllInterfaces | include \"name\" \"(\" | attr \"address\" }}",
            "invalid selector",
        ),
        (
            "{{ GetAllInterfaces | attr \"colour\" }}",
            "unknown attribute",
        ),
        ("{{ range GetAllInterfaces }}x", "has no `{{ end }}`"),
        ("{{ end }}", "unmatched `end`"),
        ("{{ (GetPrivateIP }}", "unmatched `(`"),
        ("{{ }}", "empty template"),
        (
            "{{ GetAllInterfaces | math \"address\" \"1\" | attr \"address\" }}",
            "use a number such as +1",
        ),
    ];
    for (text, wanted) in rows {
        let message = expand(text, &interfaces()).expect_err(text);
        assert!(message.contains(wanted), "{text}: {message}");
    }
    let deep = "{{ range GetAllInterfaces }}".repeat(9);
    assert!(
        expand(&deep, &interfaces())
            .unwrap_err()
            .contains("too deep")
    );
}

#[test]
fn conditions_choose_an_address() {
    let (none, own) = ("(GetInterfaceIP `eth9`)", "(GetInterfaceIP `ens5`)");
    for (text, wanted) in [
        ("{{ if NONE }}a{{ else }}b{{ end }}", "b"),
        ("{{ if OWN }}a{{ else }}b{{ end }}c", "ac"),
        (
            "{{ if NONE }}a{{ else if not NONE }}b{{ else }}c{{ end }}d",
            "bd",
        ),
        (
            "{{ with NONE }}a{{ else with OWN }}{{ . }}{{ end }}",
            "10.0.2.15",
        ),
        ("{{ or NONE OWN `b` }}", "10.0.2.15"),
        ("{{ and OWN NONE `b` }}", ""),
        ("{{ if ne OWN `` }}a{{ end }}", "a"),
        (
            "{{ range GetAllInterfaces }}{{ if eq (attr `name` .) `ens7` }}\
             {{ attr `address` . }}{{ end }}{{ end }}",
            "8.8.4.4",
        ),
    ] {
        let text = text.replace("NONE", none).replace("OWN", own);
        assert_eq!(expand(&text, &interfaces()).unwrap(), wanted, "{text}");
    }
    for (text, words) in [
        ("{{ else }}", "unmatched `else`"),
        (
            "{{ if . }}{{ else }}{{ else }}{{ end }}",
            "unmatched `else`",
        ),
        ("{{ if . }}{{ else end }}", "after `else`"),
        ("{{ $a := GetPrivateIP }}", "a variable"),
    ] {
        let error = expand(text, &interfaces()).unwrap_err();
        assert!(error.contains(words), "{error}");
    }
}

#[test]
fn only_an_interface_that_is_named_without_a_condition_is_awaited() {
    let interfaces = crate::machine::Machine::any().interfaces;
    for (text, is_awaited) in [
        (r#"{{ GetInterfaceIP "vpn0" }}"#, true),
        (r#"127.0.0.1 {{ GetInterfaceIP "docker0" }}"#, true),
        (
            r#"{{ GetAllInterfaces | include "network" "100.64.0.0/10" | attr "address" }}"#,
            true,
        ),
        (r#"{{ GetInterfaceIP "eth0" }}"#, false),
        (
            r#"{{ with GetInterfaceIP "docker0" }}{{ . }}{{ end }}"#,
            false,
        ),
        ("{{ GetInterfaceIP", false),
    ] {
        assert_eq!(
            super::lacks_named_interface(text, &interfaces),
            is_awaited,
            "{text}"
        );
    }
    assert!(!super::lacks_named_interface("{{ GetPublicIP }}", &[]));
}
