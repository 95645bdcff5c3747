import type { HealthProblem } from '../../model/broker/health-report.ts'
import type { RunningService } from '../../state-machine/service/define-service.ts'
import { dynamicOption } from '../metadata/dynamic-option.ts'
import { serviceTopic } from '../metadata/internal-topics.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { BrokerOptions } from '../options/broker-options.ts'

const ACCEPT_LOSS_CONFIG = 'service.accept.state.loss'

/**
 * Reports service partitions that cannot start because the beginning of their log is missing. Starts them
 * once an operator accepts the loss in `service.accept.state.loss`.
 */
export class TruncatedServiceMonitor {
  readonly #hosts: ReadonlyMap<string, RunningService>
  readonly #acceptedLosses: () => readonly string[]

  constructor(hosts: ReadonlyMap<string, RunningService>, options: BrokerOptions, metadata: MetadataNode) {
    this.#hosts = hosts
    this.#acceptedLosses = dynamicOption('service.accept.state.loss', options, metadata)
    metadata.subscribe(({ kind }) => {
      if (kind === 'broker-configs-changed' || kind === 'snapshot-loaded') this.#startAccepted()
    })
  }

  isLossAccepted(service: string, partition: number, startOffset: number): boolean {
    return this.#acceptedLosses().includes(formatLossEntry(service, partition, startOffset))
  }

  /**
   * Returns the problems for `millrace cluster health`: one per truncated partition that this broker leads.
   */
  problems(): HealthProblem[] {
    return [...this.#hosts].flatMap(([service, host]) =>
      host.partitions.truncatedLogs().map(({ partition, log: { startOffset } }) => ({
        kind: 'service-truncated',
        message: `partition ${partition} of the ${service} service is stopped because its records before offset ${startOffset} are missing; restore a backup, or accept the loss by adding ${formatLossEntry(service, partition, startOffset)} to the broker config ${ACCEPT_LOSS_CONFIG}`,
      })),
    )
  }

  #startAccepted(): void {
    for (const [service, host] of this.#hosts)
      for (const { partition, log } of host.partitions.truncatedLogs())
        if (this.isLossAccepted(service, partition, log.startOffset))
          void host.partitions.lead(partition, log)
  }
}

function formatLossEntry(service: string, partition: number, startOffset: number): string {
  return `${serviceTopic(service)}:${partition}:${startOffset}`
}
