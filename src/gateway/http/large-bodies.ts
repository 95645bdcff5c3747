import type { ByteBudget } from '../../base/byte-budget.ts'
import { ProblemError } from '../../endpoint/http-problem.ts'
import { MEMORY_LIMIT_NAME } from '../admission/client-slot.ts'
import type { Exchange, LargeReservation } from './exchange.ts'
import { MEMORY_LIMIT_RESPONSE } from './problem.ts'

/** The size of a request body without its large values. A larger body needs `requireLargeMemory`. */
export const SMALL_BODY_BYTES_MAX = 1024 * 1024
/** A request must arrive within 20 s by default, and its wait counts toward that. */
const WAIT_MS_MAX = 10_000
/** A client that stops reading its response must not keep the memory from the user's other clients. */
const HOLD_MS_MAX = 60_000

/**
 * Waits for the memory of a large request or response, and holds it until the exchange has closed and the route has
 * ended.
 *
 * Large bodies have their own budgets, so they leave the request memory to small requests such as lease renewals.
 * Only the first call waits, because two exchanges that each waited for more would block each other. A later call
 * raises the charge to `bytes`. An exchange counts as at most its user's budget, so it leaves memory to other users.
 * @throws ProblemError if the wait is too long or the client leaves
 */
export async function requireLargeMemory(exchange: Exchange, bytes: number): Promise<void> {
  const { account, endpoint } = exchange.connection.slot
  const cappedBytes = Math.min(bytes, account.largeBodies.capacityBytes)
  exchange.largeReservation ??= { budgets: [account.largeBodies, endpoint.largeBodies], bytes: cappedBytes }
  const reservation = exchange.largeReservation
  reservation.isGranted ??= reserve(exchange, reservation)
  if (!(await reservation.isGranted)) throw new ProblemError(MEMORY_LIMIT_RESPONSE)
  if (cappedBytes <= reservation.bytes) return
  if (exchange.isClosed) throw new ProblemError(MEMORY_LIMIT_RESPONSE)
  for (const budget of reservation.budgets) budget.charge(cappedBytes - reservation.bytes)
  reservation.bytes = cappedBytes
}

async function reserve(exchange: Exchange, reservation: LargeReservation): Promise<boolean> {
  const { slot } = exchange.connection
  const { environment } = slot.endpoint.admission
  const acquire = (budget: ByteBudget) =>
    new Promise<boolean>((resolve) => {
      if (exchange.isClosed) return resolve(false)
      const onGranted = () => {
        timer.cancel()
        timer = environment.setTimer(HOLD_MS_MAX, () => exchange.connection.destroy())
        resolve(true)
      }
      let hasEnded = false
      const end = () => {
        if (hasEnded) return
        hasEnded = true
        timer.cancel()
        const release = () => budget.release(reservation.bytes)
        if (!budget.cancel(onGranted)) void Promise.allSettled([exchange.handling]).then(release)
        resolve(false)
      }
      let timer = environment.setTimer(WAIT_MS_MAX, end)
      exchange.onClose(end)
      if (budget.acquire(reservation.bytes, onGranted)) onGranted()
    })
  for (const budget of reservation.budgets) {
    if (await acquire(budget)) continue
    if (!exchange.isClosed) slot.recordRejection(MEMORY_LIMIT_NAME)
    return false
  }
  return true
}
