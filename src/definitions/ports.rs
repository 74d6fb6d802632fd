//! The named ports of a service, in the agent's definitions and in the catalog's registrations.

use std::collections::BTreeSet;

use quorate_base::types::{Loose, Service, ServicePort};

use super::{DefinitionError, reject_unknown_fields};

/// Maximum number of ports of a service. Every answer about an instance repeats them.
const PORTS_MAX: usize = 256;
/// Maximum length of a port's name in bytes, which is that of a DNS label.
const NAME_MAX: usize = 63;

/// Removes the field `Ports` from `from`, and gives those ports to `service`.
///
/// # Errors
/// The ports are invalid, or the service has a `Port` that is not the default one.
pub fn read_ports(from: &mut Loose, service: &mut Service) -> Result<(), DefinitionError> {
    let mut ports = Vec::new();
    for mut fields in from.objects("Ports")? {
        ports.push(ServicePort {
            name: fields.text("Name")?,
            port: fields.number("Port")?.unwrap_or(0),
            default: fields.flag("Default")?,
        });
        reject_unknown_fields(&fields)?;
    }
    if !ports.is_empty() {
        validate(&ports, service.port)
            .map_err(|why| DefinitionError::Invalid(format!("Invalid Ports: {why}")))?;
        service.set_ports(&ports);
    }
    Ok(())
}

/// `single_port` may repeat the default port, so that a program can send back what it has read.
fn validate(ports: &[ServicePort], single_port: u16) -> Result<(), String> {
    if ports.len() > PORTS_MAX {
        return Err(format!("a service may have at most {PORTS_MAX}"));
    }
    let mut names = BTreeSet::new();
    for ServicePort { name, port, .. } in ports {
        if name.trim().is_empty() || name.len() > NAME_MAX {
            return Err(format!("each needs a name of 1 to {NAME_MAX} bytes"));
        }
        if name.contains('.') {
            return Err(format!(
                "DNS cannot find the name {name:?}, because it has a dot; use a hyphen"
            ));
        }
        if *port == 0 {
            return Err(format!("{name:?} needs a port from 1 to 65535"));
        }
        // DNS ignores the case.
        if !names.insert(name.to_ascii_lowercase()) {
            return Err(format!("the name {name:?} occurs twice"));
        }
    }
    let defaults: Vec<_> = ports.iter().filter(|port| port.default).collect();
    let [default] = defaults[..] else {
        return Err("exactly one must be the default".to_owned());
    };
    if single_port != 0 && single_port != default.port {
        return Err(format!(
            "the default is {}, so remove the service's Port {single_port}",
            default.port
        ));
    }
    Ok(())
}
