//! The JSON of the tree view.

use serde::{Deserialize, Serialize};

types! {
    /// A znode's absolute path.
    #[derive(Deserialize)]
    struct ZnodePathRequest {
        path: String,
    }

    /// A znode's metadata. The page polls it, and reloads the znode if it has changed.
    #[derive(Serialize)]
    struct Stat {
        czxid: String,
        mzxid: String,
        pzxid: String,
        ctime: i64,
        mtime: i64,
        version: i32,
        cversion: i32,
        aversion: i32,
        /// The session that owns an ephemeral znode.
        ephemeral_owner: Option<String>,
        data_length: i32,
        num_children: i32,
    }

    /// A znode.
    #[derive(Serialize)]
    struct Znode {
        stat: Stat,
        value: DisplayValue,
        /// Whether the data is null. `value` is then empty.
        is_null: bool,
        acl: Vec<Acl>,
    }

    /// The data of a znode or key.
    #[derive(Serialize, Deserialize)]
    struct DisplayValue {
        /// The text, or the bytes in Base64 if the format is `binary`.
        content: String,
        format: ValueFormat,
        /// Whether the stored bytes are `content` compressed with gzip.
        is_gzip: bool,
    }

    /// How a value's content is written.
    #[derive(Copy, Eq, Serialize, Deserialize)]
    enum ValueFormat {
        Text,
        /// Text that is a JSON object or array, exactly as stored.
        Json,
        Binary,
    }

    /// An entry of an ACL.
    #[derive(Hash, Serialize, Deserialize)]
    struct Acl {
        scheme: String,
        id: String,
        /// Some of the letters `cdrwa`.
        permissions: String,
    }

    /// Requests a page of up to 200 children.
    #[derive(Deserialize)]
    struct ListChildren {
        path: String,
        /// The previous page's `next`.
        after: Option<String>,
        /// Lists only names that contain this text, as stored or percent-decoded, ignoring case.
        filter: String,
    }

    /// A page of children. With a filter it may be empty and still have a `next`.
    #[derive(Serialize)]
    struct ChildrenPage {
        children: Vec<Child>,
        /// The number of all children, without the filter.
        total: i32,
        /// Whether the names are sorted. A large parent's children come in the server's order.
        is_sorted: bool,
        /// `null` on the last page.
        next: Option<String>,
    }

    /// A child. The numbers are `null` if the user may not read it.
    #[derive(Serialize)]
    struct Child {
        name: String,
        num_children: Option<i32>,
        data_length: Option<i32>,
        /// Whether its data is null, and not just empty.
        is_null: bool,
        is_ephemeral: bool,
    }

    /// The size of a subtree.
    #[derive(Serialize)]
    struct SubtreeSize {
        /// The znode and its descendants.
        znodes: u64,
    }

    /// The children with the most descendants. Counting puts load on the server, so the page must
    /// not poll this result.
    #[derive(Serialize)]
    struct LargestSubtrees {
        /// At most 50, largest first.
        subtrees: Vec<ChildSubtreeSize>,
        /// Whether every child could be read and was counted within the time limit.
        is_complete: bool,
    }

    /// A child and the size of its subtree.
    #[derive(Serialize)]
    struct ChildSubtreeSize {
        path: String,
        znodes: u64,
    }

    /// Starts or continues a search. Each call searches for about half a second.
    #[derive(Deserialize)]
    struct SearchRequest {
        path: String,
        /// The text to find, ignoring case.
        text: String,
        in_names: bool,
        in_values: bool,
        /// The previous call's `next`.
        resume: Option<String>,
    }

    /// The results of one call of a search.
    #[derive(Serialize)]
    struct SearchResults {
        matches: Vec<SearchMatch>,
        /// The number of znodes that this call has examined.
        visited: u64,
        /// The number of znodes that the user may not read, or whose children cannot be listed.
        skipped: u64,
        /// `null` when the search has ended.
        next: Option<String>,
    }

    /// A znode that a search has found.
    #[derive(Serialize)]
    struct SearchMatch {
        path: String,
        /// The text around the match in the value; `null` if only the name matches.
        excerpt: Option<String>,
    }

    /// A subtree as a file.
    #[derive(Serialize)]
    struct ExportedSubtree {
        /// The JSON text of the file.
        file: String,
        znodes: u64,
        /// The number of ephemeral znodes, which the file omits.
        ephemerals: u64,
        /// The number of znodes that cannot be imported, because their ACL has a hidden digest.
        hidden_digests: u64,
    }

    /// Writes an exported subtree to `path`, whose parent must exist.
    #[derive(Deserialize)]
    struct ImportRequest {
        path: String,
        file: String,
        /// Whether to replace the values of existing znodes. Their ACLs never change.
        overwrite: bool,
        /// The preview's fingerprint. If it is given, the import fails with a conflict unless it
        /// would do what the preview showed.
        fingerprint: Option<String>,
    }

    /// What an import would do. If the import would be refused, its preview fails in the same way.
    #[derive(Serialize)]
    struct ImportPreview {
        #[serde(flatten)]
        counts: ImportSummary,
        /// Every znode of the file, sorted by action and then by path.
        znodes: Vec<PreviewedZnode>,
        fingerprint: String,
    }

    /// A znode at the destination of an import.
    #[derive(Serialize)]
    struct PreviewedZnode {
        path: String,
        action: ImportAction,
        /// Whether it exists as an ephemeral znode. It remains one, and ends with its session.
        is_ephemeral: bool,
        /// Whether it exists with another ACL than the file's, which it keeps; `null` if that is
        /// unknown, as with a hidden digest.
        has_other_acl: Option<bool>,
    }

    /// What an import does to a znode.
    #[derive(Copy, Eq, PartialOrd, Ord, Hash, Serialize)]
    enum ImportAction {
        Overwrite,
        /// Only the ACL differs, or the value differs and `overwrite` is off.
        Keep,
        Create,
        Unchanged,
    }

    /// What an import or a copy has done, or would do.
    #[derive(Default, Serialize)]
    struct ImportSummary {
        created: u64,
        changed: u64,
        unchanged: u64,
        /// The number of existing znodes that differ from the file, but are not written.
        kept: u64,
        /// What the operator must know about the result.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[cfg_attr(test, ts(optional))]
        warning: Option<String>,
    }

    /// Copies a subtree with its ACLs, but without ephemeral znodes. `to` must not exist.
    #[derive(Deserialize)]
    struct CopyTree {
        from: String,
        to: String,
    }

    /// Creates a persistent znode.
    #[derive(Deserialize)]
    struct CreateZnode {
        path: String,
        value: DisplayValue,
        acl: Vec<Acl>,
    }

    /// Replaces a znode's data, if it still has this `czxid` and `version`.
    #[derive(Deserialize)]
    struct SetData {
        path: String,
        value: DisplayValue,
        czxid: String,
        version: i32,
    }

    /// Replaces a znode's ACL, if it still has this `aversion`.
    #[derive(Deserialize)]
    struct SetAcl {
        path: String,
        acl: Vec<Acl>,
        aversion: i32,
    }

    /// Deletes znodes of a subtree; one call runs for up to two seconds. The page repeats the call
    /// until nothing remains.
    #[derive(Deserialize)]
    struct DeleteSubtree {
        path: String,
        /// The number of znodes that the user agreed to delete, minus those deleted by earlier
        /// calls. The call fails with a conflict if the subtree is larger.
        znodes: u64,
    }

    /// The progress of a deletion.
    #[derive(Serialize)]
    struct DeleteProgress {
        deleted: u64,
        is_done: bool,
    }
}
