/** The internal topic that holds the audit log. See docs/operations/security.md. */
export const AUDIT_TOPIC = '__audit'
