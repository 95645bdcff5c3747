/** The internal topic that tells who did what, for whoever may read it; see docs/operations/security.md. */
export const AUDIT_TOPIC = '__audit'
