import { expect, vi } from 'vitest'
import type { HttpBroker, SecureBroker, SharedCluster } from '../brokers.ts'
import type { Client, Driver, Fields } from '../driver.ts'
import type { FaultProxy } from '../fault-proxy.ts'

/** The resources of one scenario. The brokers and the driver are shared with concurrent scenarios. */
export interface Fixture {
  /** A name for queues, locks and other resources that no other scenario uses. */
  readonly name: string
  readonly broker: HttpBroker
  readonly secureBroker: SecureBroker
  /** Only for the routing and failover scenarios, which run one at a time. */
  readonly sharedCluster: SharedCluster
  /** A client of `broker` with the default options, except that its check timeout is `PATIENT_MS`. */
  readonly client: Client
  /** Creates another client. `urls` defaults to `broker`. */
  connect(options: Fields): Promise<Client>
  /** Creates a client in a process of its own, which the scenario may pause or kill. */
  connectInNewProcess(): Promise<Client>
  /** Starts a process with more environment variables, each as `NAME=VALUE`. */
  startDriver(variables: readonly string[]): Driver
  /** Creates a client that reaches `broker` only through a new proxy. */
  connectViaProxy(options?: Fields): Promise<{ client: Client; proxy: FaultProxy }>
  /** Registers a function to run after the scenario, also if it fails. */
  defer(cleanUp: () => unknown): void
}

/** Scenarios by title. */
export type Scenarios = Readonly<Record<string, (fixture: Fixture) => Promise<void>>>

/** A lease that is short enough to wait for, and long enough to renew on a busy machine. */
export const LEASE_MS = 4_000

/** A timeout that a working broker meets even on a busy machine. */
export const PATIENT_MS = 60_000

/** Longer than any test runs. */
export const HOUR_MS = 3_600_000

/** URLs that refuse connections. These ports are privileged and unassigned, so no other test binds them. */
export const DEAD_URLS = ['http://127.0.0.1:4', 'http://127.0.0.1:6'] as const

/** Repeats an assertion until it passes. */
export function eventually<T>(assertion: () => T | Promise<T>): Promise<T> {
  return vi.waitFor(assertion, { timeout: 40_000, interval: 100 })
}

/** Expects a call to fail with an SDK error of this kind, and resolves to the error. */
export async function expectError(call: Promise<unknown>, kind: string): Promise<Error> {
  const outcome = await call.catch((error: unknown) => error)
  expect(outcome, String(outcome)).toMatchObject({ kind })
  return outcome as Error
}
