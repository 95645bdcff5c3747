import type { ResourceWarning } from '../../../model/broker/health-report.ts'
import type { ServicePartitions } from '../host/service-instance.ts'
import type { MemoryUsage } from '../memory-budget.ts'
import type { DefinitionStatus, ServiceAccess } from '../service-access.ts'
import type { NamedDeadLetterTopic } from '../service-machine.ts'
import type { ServiceMetric, ServiceSample } from './service-metric.ts'

interface ServiceStatusOptions {
  readonly metrics?: readonly ServiceMetric[]
  readonly access: ServiceAccess
  readonly environment: { monotonicMs(): number; wallMs(): number }
}

/** Collects a service's metrics and paused definitions from the partitions that this broker leads. */
export class ServiceStatus {
  readonly #host: ServicePartitions
  readonly #options: ServiceStatusOptions

  constructor(host: ServicePartitions, options: ServiceStatusOptions) {
    this.#host = host
    this.#options = options
  }

  get metrics(): readonly ServiceMetric[] {
    return this.#options.metrics ?? []
  }

  /** Returns the partitions that `samples` covers. */
  partitions(): number[] {
    return Array.from(this.#host.entries(), ([partition]) => partition)
  }

  /** Yields a metric's samples from all partitions that this broker leads. */
  *samples(metric: string): Iterable<ServiceSample> {
    for (const samples of this.samplesByPartition(metric)) yield* samples
  }

  /** Like `samples`. The caller may wait between partitions, but not while it iterates the samples of one. */
  *samplesByPartition(metric: string): Iterable<Iterable<ServiceSample>> {
    const { environment } = this.#options
    const time = { wallMs: environment.wallMs(), monotonicMs: environment.monotonicMs() }
    for (const { machine } of this.#host.machines()) yield machine.status!.samples(metric, time)
  }

  /** Yields the usage of each memory pool of the partitions that this broker leads. */
  *memoryUsage(): Iterable<MemoryUsage> {
    for (const [partition, adapter] of this.#host.entries())
      for (const [pool, { usedBytes, limits }] of Object.entries(adapter.memory)) {
        const capacityBytes = limits.capacityBytes()
        if (capacityBytes > 0 && pool !== 'disk') yield { partition, pool, usedBytes, capacityBytes }
      }
  }

  /** Returns the number of target partitions that have stalled and filled their share of an output buffer. */
  blockedTargetCount(): number {
    const nowMs = this.#options.environment.monotonicMs()
    return [...this.#host.machines()].reduce((count, { quotas }) => count + quotas.blockedCount(nowMs), 0)
  }

  /**
   * Yields the definitions (such as schedules or webhooks) in the partitions that this broker leads, each
   * with the reason why it is paused, if any.
   */
  *statuses(): Iterable<DefinitionStatus> {
    for (const [partition, { machine }] of [...this.#host.entries()])
      yield* machine.status?.statuses?.(this.#options.access, partition) ?? []
  }

  /** Yields the `dead_letter` topics of the partitions that this broker leads. */
  *deadLetterTopics(): Iterable<NamedDeadLetterTopic> {
    for (const { machine } of this.#host.machines()) yield* machine.status?.deadLetterTopics?.() ?? []
  }

  /** Yields the warnings of the partitions that this broker leads. See `StatusCapability.healthWarnings`. */
  *healthWarnings(): Iterable<ResourceWarning | null> {
    for (const [partition, { machine }] of [...this.#host.entries()])
      yield* machine.status?.healthWarnings?.(this.#options.environment.wallMs(), partition) ?? []
  }
}
