//! Sets aside the secrets that a subtree has when it is first protected. Any client of the ensemble
//! could have planted them, or read them.
//!
//! While the subtree is rewritten, the parent of the secrets has a *holding* ACL: the new one, and
//! reading for every client. No stranger can add a znode there, and no process trusts one yet. The
//! holding ACL survives a crash, so the next process finishes the work.

use crate::{ProtectedSubtree, gives_world_any_of};
use quorate_client::subtree::all_children;
use quorate_client::{Acl, AuthId, Client, Error, if_there, perms};

pub(crate) struct OpenSecrets<'a> {
    subtree: &'a ProtectedSubtree,
    client: &'a Client,
    path: &'a str,
    parent: &'a str,
    acl: &'a [Acl],
}

impl<'a> OpenSecrets<'a> {
    /// Gives the parent of `path` the holding ACL, if the secrets are exposed and `acl` will end that.
    pub(crate) async fn hold(
        subtree: &'a ProtectedSubtree,
        client: &'a Client,
        path: &'a str,
        acl: &'a [Acl],
    ) -> Result<Option<OpenSecrets<'a>>, Error> {
        if gives_world_any_of(acl, perms::ALL) || !subtree.is_exposed(client, path).await? {
            return Ok(None);
        }
        let (parent, _) = path.rsplit_once('/').unwrap_or_default();
        let mut holding = acl.to_vec();
        holding.push(Acl { perms: perms::READ, id: AuthId::new("world", "anyone") });
        if if_there(client.set_acl(parent, holding.clone(), None).await)?.is_none() {
            client.create(parent, "").acl(holding).await?;
        }
        Ok(Some(OpenSecrets { subtree, client, path, parent, acl }))
    }

    /// Moves the secrets, and then gives their parent the final ACL.
    pub(crate) async fn set_aside(self) -> Result<(), Error> {
        if let Some(stat) = self.client.exists(self.path).await? {
            let aside = format!("{}/set-aside-{:x}", self.subtree.setting_path(), stat.czxid);
            if let Err(error) = self.move_secrets(&aside).await {
                tracing::error!(
                    path = self.path, %error,
                    "cannot set aside the znodes that were found while the subtree was open, so no \
                     secret is trusted: delete them as the ensemble's superuser"
                );
                return Err(error);
            }
            tracing::warn!(
                path = self.path,
                aside,
                "set aside the znodes that were found while any client could write them"
            );
        }
        self.client.set_acl(self.parent, self.acl.to_vec(), None).await.map(drop)
    }

    async fn move_secrets(&self, aside: &str) -> Result<(), Error> {
        self.copy(self.path, aside).await?;
        for name in all_children(self.client, self.path).await? {
            let child = format!("{}/{name}", self.path);
            self.copy(&child, &format!("{aside}/{name}")).await?;
            self.client.delete(&child, None).await?;
        }
        self.client.delete(self.path, None).await
    }

    async fn copy(&self, from: &str, to: &str) -> Result<(), Error> {
        let (data, _) = self.client.get(from).await?;
        match self.client.create(to, data).acl(self.acl.to_vec()).await {
            Ok(_) | Err(Error::NodeExists) => Ok(()),
            Err(error) => Err(error),
        }
    }
}
