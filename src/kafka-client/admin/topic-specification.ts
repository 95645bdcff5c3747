/** A topic to create. Omitted fields use the broker's defaults. */
export interface TopicSpecification {
  readonly name: string
  readonly partitions?: number
  readonly replicationFactor?: number
  readonly configs?: Readonly<Record<string, string>>
}
