import type { Authorizer, Caller, Operation, ResourceType } from '../../model/security/access-control.ts'
import type { AccessCounters } from './access-counters.ts'
import { ADMIN_OPERATIONS, type AuditLog } from './audit-log.ts'

/** Wraps an authorizer to count its decisions and record them in the audit log. */
export class AuditedAuthorizer implements Authorizer {
  readonly unaudited: Authorizer
  readonly #counters: AccessCounters
  /** The audit log, or null if auditing is disabled. */
  readonly #audit: AuditLog | null
  /** Whether to skip auditing administrative operations, because the caller audits them in more detail. */
  readonly #isAdminAuditSkipped: boolean

  constructor(
    authorizer: Authorizer,
    counters: AccessCounters,
    audit: AuditLog | null,
    isAdminAuditSkipped = false,
  ) {
    this.unaudited = authorizer
    this.#counters = counters
    this.#audit = audit
    this.#isAdminAuditSkipped = isAdminAuditSkipped
  }

  allows(caller: Caller, operation: Operation, type: ResourceType, name: string): boolean {
    const isAllowed = this.unaudited.allows(caller, operation, type, name)
    if (isAllowed) this.#counters.allowed++
    else this.#counters.denied++
    if (this.#audit !== null && !(this.#isAdminAuditSkipped && ADMIN_OPERATIONS.has(operation)))
      this.#audit.recordDecision(caller, operation, type, name, isAllowed)
    return isAllowed
  }

  allowsAny(caller: Caller, operation: Operation, type: ResourceType): boolean {
    return this.unaudited.allowsAny(caller, operation, type)
  }
}
