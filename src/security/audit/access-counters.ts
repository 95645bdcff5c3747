import { getOrCreate } from '../../base/collections.ts'

/** Counts authentication and authorization results since broker startup, for metrics. */
export class AccessCounters {
  allowed = 0
  denied = 0
  /** The number of audit records dropped because the audit buffer was full. */
  lostRecords = 0
  /** The counts of accepted and rejected logins, by authentication mechanism. */
  readonly logins = new Map<string, { accepted: number; rejected: number }>()

  countLogin(mechanism: string, isAccepted: boolean): void {
    const counts = getOrCreate(this.logins, mechanism, () => ({ accepted: 0, rejected: 0 }))
    if (isAccepted) counts.accepted++
    else counts.rejected++
  }
}
