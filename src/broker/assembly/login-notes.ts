import { ANONYMOUS, type Caller } from '../../base/access.ts'
import { LogThrottle } from '../../base/log-throttle.ts'
import type { AccessCounters } from '../../security/audit/access-counters.ts'
import type { Actor } from '../../security/audit/audit-event.ts'
import type { AuditLog } from '../../security/audit/audit-log.ts'
import { FailedLogins } from '../../security/users/failed-logins.ts'
import type { ConnectionFacts } from '../net/connection-facts.ts'
import type { OwnListener } from '../options/listeners.ts'
import type { BrokerSettings } from './broker-settings.ts'

/** The places where it is noted who was let in and who was not. They tell how long somebody who was refused waits for the answer. */
export class LoginNotes {
  readonly #failures: FailedLogins
  readonly #delayMs: number
  readonly #log: LogThrottle
  readonly #counters: AccessCounters
  readonly #audit: AuditLog | null

  constructor(
    { options, environment, logger }: BrokerSettings,
    counters: AccessCounters,
    audit: AuditLog | null,
  ) {
    this.#failures = new FailedLogins(environment)
    this.#delayMs = options.get('connection.failed.authentication.delay.ms')
    this.#log = new LogThrottle(logger, environment)
    this.#counters = counters
    this.#audit = audit
  }

  accepted(client: Actor, mechanism: string): void {
    this.#counters.countLogin(mechanism, true)
    this.#audit?.noteOnce(client, { event: 'login', allowed: true, mechanism })
  }

  /** Returns the delay of the answer, ms. `user`: as the log may show it; undefined: it is not known who was tried. */
  refused(client: ConnectionFacts, mechanism: string, reason: string, user: string | undefined): number {
    this.#log.log('info', 'client authentication failed', { ...client.logFields, mechanism, user, reason })
    return this.#refuse(client, mechanism, reason)
  }

  /** The same for a client of a listener that is not Kafka's, whose name takes the place of the mechanism. */
  refusedBy(listener: OwnListener, clientHost: Caller['clientHost'], user: string | undefined): number {
    this.#log.log('info', 'client authentication failed', { listener, client: clientHost, user })
    return this.#refuse({ principal: ANONYMOUS, clientHost, listenerName: listener }, listener)
  }

  #refuse(client: Actor, mechanism: string, reason?: string): number {
    this.#counters.countLogin(mechanism, false)
    this.#audit?.noteOnce(client, {
      event: 'login',
      allowed: false,
      mechanism,
      ...(reason !== undefined && { reason }),
    })
    return this.#failures.add(client.clientHost, this.#delayMs)
  }
}
