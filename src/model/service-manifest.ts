import type { ResourceType } from './security/access-control.ts'
import type { SourceOption } from './service-topic-option.ts'

/**
 * The declared needs of a built-in service. Every broker loads all manifests at startup, so a manifest
 * must not import the service's state machine or endpoints.
 */
export interface ServiceManifest {
  /** Names the service in metrics and in its internal topic. */
  readonly name: string
  /**
   * The service's entry in the default of `service.partitions`: the number of its state machines, each of which
   * has one partition of the service's internal topic. Use `ServicePort.partitionCount` for the actual number.
   */
  readonly partitionCount: number
  /**
   * The partitions for each process of a new cluster that starts with `--processes`. If omitted, the service
   * always has `partitionCount` partitions, and `service.partitions` cannot name it.
   */
  readonly partitionsPerProcess?: number
  /** The service's entry in the default of `service.memory.weights`, from 1 to 100. Default: 10. */
  readonly memoryWeight?: number
  /**
   * A topic that the built-in service writes and clients read, protected from wildcard ACLs (ADR 46). It has
   * one partition and a retention of 7 days, which operators can change.
   */
  readonly historyTopic?: string
  /**
   * The topics through which built-in services pass work to each other, such as the scheduler to webhooks. They
   * are protected from wildcard ACLs, and their retention is fixed at 7 days.
   */
  readonly callsTopics?: readonly string[]
  /**
   * The ordinary topic to which the SDKs write for this service. An HTTP write by a user who may create it does so even if
   * `auto.create.topics.enable` is false, as the services do for their dead-letter topics.
   */
  readonly inputTopic?: string
  /** The topic config that makes the service consume a topic. */
  readonly sourceOption?: SourceOption
  /** The service's ACL resource types. `description` is the CLI help for the name of such a resource. */
  readonly resourceTypes?: readonly ListEntry<ResourceType>[]
  /** The OpenAPI tags of the service's routes. */
  readonly openApiTags?: readonly ListEntry[]
  /** The section of the metrics reference for names that start with `millrace_` and the pattern `prefix`. */
  readonly metricsSection?: { readonly title: string; readonly prefix: string; readonly intro: string }
}

/** A service's entry in a list that users see, such as the OpenAPI tags. */
export interface ListEntry<Name extends string = string> {
  readonly name: Name
  readonly description: string
  /** The sort key among the entries of all services. Default: last. */
  readonly order?: number
}
