/** Counts authentication and authorization results since broker startup, for metrics. */
export class AccessCounters {
  allowed = 0
  denied = 0
  /** The number of audit records dropped because the audit buffer was full. */
  lostRecords = 0
  /** The counts of accepted and rejected logins, by authentication mechanism. */
  readonly logins = new Map<string, { accepted: number; rejected: number }>()

  countLogin(mechanism: string, isAccepted: boolean): void {
    let counts = this.logins.get(mechanism)
    if (counts === undefined) {
      counts = { accepted: 0, rejected: 0 }
      this.logins.set(mechanism, counts)
    }
    if (isAccepted) counts.accepted++
    else counts.rejected++
  }
}
