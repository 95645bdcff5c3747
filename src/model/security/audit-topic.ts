/** The internal topic that holds the audit log. See docs/operations/audit-log.md. */
export const AUDIT_TOPIC = '__audit'
