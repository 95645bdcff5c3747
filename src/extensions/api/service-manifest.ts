/**
 * What a built-in service needs from the broker. Every broker loads all manifests at startup, so a manifest
 * must not import the service's state machine or endpoints.
 */
export interface ServiceManifest {
  /** Names the service in metrics and in its internal topic. */
  readonly name: string
  /** The number of state machines, which is also the partition count of the service's internal topic. */
  readonly partitionCount: number
}
