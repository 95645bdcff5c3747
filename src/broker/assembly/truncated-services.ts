import type { HealthProblem } from '../../base/health-report.ts'
import type { OpenSystem } from '../../machine/system/system.ts'
import { systemTopic } from '../metadata/internal-topics.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import { dynamicOption } from './dynamic-number.ts'

const ACCEPT_CONFIG = 'service.accept.state.loss'

/** Reports service partitions that do not start because their log is truncated, and starts them once the loss is accepted. */
export class TruncatedServices {
  readonly #hosts: ReadonlyMap<string, OpenSystem>
  readonly #accepted: () => readonly string[]

  constructor(hosts: ReadonlyMap<string, OpenSystem>, options: BrokerOptions, metadata: MetadataNode) {
    this.#hosts = hosts
    this.#accepted = dynamicOption('service.accept.state.loss', options, metadata)
    metadata.subscribe(({ kind }) => {
      if (kind === 'broker-configs-changed' || kind === 'snapshot-loaded') this.#startAccepted()
    })
  }

  isAccepted(service: string, partition: number, startOffset: number): boolean {
    return this.#accepted().includes(entryOf(service, partition, startOffset))
  }

  /** Returns the problems for `millrace cluster health`: one per truncated partition that this broker leads. */
  problems(): HealthProblem[] {
    return [...this.#hosts].flatMap(([service, host]) =>
      host.truncatedLogs().map(({ partition, log: { startOffset } }) => ({
        kind: 'service-truncated',
        message: `partition ${partition} of the ${service} service is stopped because its records before offset ${startOffset} are missing; restore a backup, or accept the loss by adding ${entryOf(service, partition, startOffset)} to the broker config ${ACCEPT_CONFIG}`,
      })),
    )
  }

  #startAccepted(): void {
    for (const [service, host] of this.#hosts)
      for (const { partition, log } of host.truncatedLogs())
        if (this.isAccepted(service, partition, log.startOffset)) void host.lead(partition, log)
  }
}

function entryOf(service: string, partition: number, startOffset: number): string {
  return `${systemTopic(service)}:${partition}:${startOffset}`
}
