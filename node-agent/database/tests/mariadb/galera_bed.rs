//! The bed's server as the first of three Galera nodes.

use super::bed::*;
use lockkeeper_kit::{mariadb::GaleraPorts as Ports, ports};

pub struct Galera {
    /// Its `instances` lists all nodes.
    pub bed: Bed,
    others: Vec<Server>,
    /// The last are for an arbitrator.
    pub ports: [Ports; 4],
    announces: bool,
}

impl Galera {
    /// Unless it `announces`, a node on loopback reports its client address as `AUTO`.
    pub fn start(announces: bool) -> Self {
        let ports = [[(); 4]; 4].map(|node| node.map(|()| ports::free()));
        let first = [options(&ports, 0, announces), vec!["--wsrep-new-cluster".into()]].concat();
        let bed = Bed::on(Server::start_at(ports[0][0], &first));
        let mut galera = Self { bed, others: Vec::new(), ports, announces };
        galera.bed.spec.instances = [2, 0, 1].map(|at| galera.address(at)).to_vec();
        // The oldest node is worked on.
        galera.node(0).wait_until_older();
        for at in [1, 2] {
            let node = galera.join(at);
            galera.others.push(node);
        }
        galera
    }

    pub fn address(&self, at: usize) -> String {
        format!("127.0.0.1:{}", self.ports[at][0])
    }

    pub fn node(&self, at: usize) -> &Server {
        at.checked_sub(1).map_or(&self.bed.server, |at| &self.others[at])
    }

    fn node_mut(&mut self, at: usize) -> &mut Server {
        if at == 0 { &mut self.bed.server } else { &mut self.others[at - 1] }
    }

    pub fn kill(&mut self, at: usize) {
        self.node_mut(at).kill();
    }

    /// Starts a killed node again, with an empty disk.
    pub fn rejoin(&mut self, at: usize) {
        *self.node_mut(at) = self.join(at);
    }

    fn join(&self, at: usize) -> Server {
        Server::start_at(self.ports[at][0], &options(&self.ports, at, self.announces))
    }

    /// Whether the application can write on a node.
    pub fn can_write(&self, at: usize) -> bool {
        let insert = "insert into record (body) values ('written')";
        self.node(at).client("app", "appdb").args(["-e", insert]).output().unwrap().status.success()
    }
}

pub fn until_status(node: &Server, name: &str, value: &str) {
    wait_for(name, || {
        node.sql("", &format!("show status like 'wsrep_{name}'")).ends_with(&format!("\t{value}"))
    });
}

fn options(ports: &[Ports], at: usize, announces: bool) -> Vec<String> {
    let incoming = if announces { format!("127.0.0.1:{}", ports[at][0]) } else { "AUTO".to_owned() };
    let own = [format!("--wsrep-node-name=g{at}"), format!("--wsrep-node-incoming-address={incoming}")];
    lockkeeper_kit::mariadb::galera(ports[at], &ports[..3]).into_iter().chain(own).collect()
}
