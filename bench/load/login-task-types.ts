/** The JSON argument of login-main.ts, which repeatedly authenticates on new connections. */
export interface LoginTask {
  readonly port: number
  /** Number of users to rotate through, starting with `user-0`. */
  readonly users: number
  readonly mechanism: 'SCRAM-SHA-256' | 'PLAIN'
  readonly perSecond: number
  readonly seconds: number
}

export interface LoginOutcome {
  readonly logins: number
  /** The achieved login rate. */
  readonly perSecond: number
}

/** Returns a benchmark user's name, which is also the password. */
export function userName(index: number): string {
  return `user-${index}`
}
