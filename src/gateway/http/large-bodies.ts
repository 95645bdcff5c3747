import type { ServerResponse } from 'node:http'
import type { ByteBudget } from '../../base/byte-budget.ts'
import { type ClientSlot, MEMORY_LIMIT_NAME } from '../admission/client-slot.ts'

/** The parts of an `HttpExchange` that a reservation uses. */
interface Exchange {
  readonly connection: { readonly slot: ClientSlot }
  readonly response: ServerResponse
  largeReservation?: LargeReservation
  handling?: Promise<unknown>
}

/** The memory of one exchange in the budgets of its user and of its listener. */
export interface LargeReservation {
  readonly budgets: readonly ByteBudget[]
  bytes: number
  isGranted?: Promise<boolean>
}

/** The size of a request body without its large values. A larger body needs `reserveLargeBody`. */
export const SMALL_BODY_BYTES_MAX = 1024 * 1024
/** A request must arrive within 20 s by default, and its wait counts toward that. */
const WAIT_MS_MAX = 10_000
/** A client that stops reading its response must not keep the memory from the user's other clients. */
const HOLD_MS_MAX = 60_000

/**
 * Waits for the memory of a large request or response, and holds it until the response has closed and the route has
 * ended. Resolves to false if the wait is too long or the client disconnects.
 *
 * Large bodies have their own budgets, so they leave the request memory to small requests such as lease renewals.
 * Only the first call waits, because two exchanges that each waited for more would block each other. A later call
 * raises the charge to `bytes`. An exchange counts as at most its user's budget, so it leaves memory to other users.
 */
export async function reserveLargeBody(exchange: Exchange, bytes: number): Promise<boolean> {
  const { account, endpoint } = exchange.connection.slot
  const cappedBytes = Math.min(bytes, account.largeBodies.capacityBytes)
  exchange.largeReservation ??= { budgets: [account.largeBodies, endpoint.largeBodies], bytes: cappedBytes }
  const reservation = exchange.largeReservation
  reservation.isGranted ??= reserve(exchange, reservation)
  if (!(await reservation.isGranted)) return false
  if (cappedBytes <= reservation.bytes) return true
  if (exchange.response.destroyed) return false
  for (const budget of reservation.budgets) budget.charge(cappedBytes - reservation.bytes)
  reservation.bytes = cappedBytes
  return true
}

async function reserve(exchange: Exchange, reservation: LargeReservation): Promise<boolean> {
  const { response } = exchange
  const { slot } = exchange.connection
  const { environment } = slot.endpoint.admission
  const acquire = (budget: ByteBudget) =>
    new Promise<boolean>((resolve) => {
      if (response.destroyed) return resolve(false)
      const onGranted = () => {
        timer.cancel()
        timer = environment.setTimer(HOLD_MS_MAX, () => response.destroy())
        resolve(true)
      }
      const end = () => {
        timer.cancel()
        response.off('close', end)
        const release = () => budget.release(reservation.bytes)
        if (!budget.cancel(onGranted)) void Promise.allSettled([exchange.handling]).then(release)
        resolve(false)
      }
      let timer = environment.setTimer(WAIT_MS_MAX, end)
      response.on('close', end)
      if (budget.acquire(reservation.bytes, onGranted)) onGranted()
    })
  for (const budget of reservation.budgets) {
    if (await acquire(budget)) continue
    if (!response.destroyed) slot.recordRejection(MEMORY_LIMIT_NAME)
    return false
  }
  return true
}
