import { setNewest, sumBy } from '../../base/collections.ts'
import { LogThrottle } from '../../base/log-throttle.ts'
import { FAILED_LOGIN_MINUTES } from '../../model/broker/health-report.ts'
import { ANONYMOUS, type Caller } from '../../model/security/access-control.ts'
import type { AccessCounters } from '../../security/audit/access-counters.ts'
import type { AuditActor } from '../../security/audit/audit-event.ts'
import type { AuditLog } from '../../security/audit/audit-log.ts'
import { FailedLoginThrottle } from '../../security/users/failed-login-throttle.ts'
import type { BrokerSettings } from '../broker-settings.ts'
import type { ClientConnectionInfo } from '../net/client-connection-info.ts'
import type { NonKafkaListener } from '../options/listeners.ts'

/**
 * Records authentication attempts in the metrics, the audit log and the broker log, and computes how long to
 * delay the response to a failed attempt.
 */
export class LoginRecorder {
  readonly #failures: FailedLoginThrottle
  readonly #delayMs: number
  readonly #log: LogThrottle
  readonly #counters: AccessCounters
  readonly #audit: AuditLog | null
  readonly #failuresByMinute = new Map<number, number>()
  readonly #minute: () => number

  constructor(
    { options, environment, logger }: BrokerSettings,
    counters: AccessCounters,
    audit: AuditLog | null,
  ) {
    this.#failures = new FailedLoginThrottle(environment)
    this.#delayMs = options.get('connection.failed.authentication.delay.ms')
    this.#log = new LogThrottle(logger, environment)
    this.#counters = counters
    this.#audit = audit
    this.#minute = () => Math.floor(environment.monotonicMs() / 60_000)
  }

  /** The number of failed logins in the last `FAILED_LOGIN_MINUTES`, including the current minute. */
  get recentFailureCount(): number {
    const expired = this.#minute() - FAILED_LOGIN_MINUTES
    return sumBy([...this.#failuresByMinute], ([minute, count]) => (minute > expired ? count : 0))
  }

  recordSuccess(client: AuditActor, mechanism: string): void {
    this.#counters.countLogin(mechanism, true)
    this.#audit?.recordDeduplicated(client, { event: 'login', allowed: true, mechanism })
  }

  /**
   * Records a failed login on a Kafka listener, and returns how long to delay the response, in milliseconds.
   * @param user the attempted user name in a form that is safe to log, or undefined if it is unknown
   */
  recordSaslFailure(
    client: ClientConnectionInfo,
    mechanism: string,
    reason: string,
    user: string | undefined,
  ): number {
    this.#log.log('info', 'client authentication failed', { ...client.logFields, mechanism, user, reason })
    return this.#recordFailure(client, mechanism, reason)
  }

  /**
   * Records a failed login on the HTTP, Redis or gRPC listener, with the listener name as the mechanism.
   * Returns how long to delay the response, in milliseconds.
   */
  recordEndpointFailure(
    listener: NonKafkaListener,
    clientHost: Caller['clientHost'],
    user: string | undefined,
  ): number {
    this.#log.log('info', 'client authentication failed', { listener, client: clientHost, user })
    return this.#recordFailure({ principal: ANONYMOUS, clientHost, listenerName: listener }, listener)
  }

  #recordFailure(client: AuditActor, mechanism: string, reason?: string): number {
    this.#counters.countLogin(mechanism, false)
    const minute = this.#minute()
    setNewest(
      this.#failuresByMinute,
      minute,
      (this.#failuresByMinute.get(minute) ?? 0) + 1,
      FAILED_LOGIN_MINUTES,
    )
    this.#audit?.recordDeduplicated(client, {
      event: 'login',
      allowed: false,
      mechanism,
      ...(reason !== undefined && { reason }),
    })
    return this.#failures.recordFailure(client.clientHost, this.#delayMs)
  }
}
