import type { Environment } from '../../base/environment.ts'
import { ConnectionError } from './client-error.ts'
import type { Connection } from './connection.ts'

/**
 * The delay before the next broker is tried in parallel, because a hung broker accepts connections but never
 * responds.
 */
const HEAD_START_MS = 2000

/**
 * Starts staggered connection attempts in order, and resolves to the first that succeeds. Connections that
 * succeed later are passed to `onUnused`. Rejects with the last error if all fail, or immediately on any
 * error other than `ConnectionError`.
 */
export function raceConnections(
  attempts: readonly (() => Promise<Connection>)[],
  environment: Environment,
  onUnused: (connection: Connection) => void = () => {},
): Promise<Connection> {
  return new Promise((resolve, reject) => {
    let startedCount = 0
    let failedCount = 0
    let isSettled = false
    const tryNext = (): void => {
      const attempt = attempts[startedCount]
      if (attempt === undefined || isSettled) return
      startedCount++
      const timer = environment.setTimer(HEAD_START_MS, tryNext)
      attempt().then(
        (connection) => {
          timer.cancel()
          if (isSettled) onUnused(connection)
          isSettled = true
          resolve(connection)
        },
        (error: unknown) => {
          timer.cancel()
          failedCount++
          isSettled ||= failedCount === attempts.length || !(error instanceof ConnectionError)
          if (isSettled) reject(error)
          else tryNext()
        },
      )
    }
    tryNext()
  })
}
