/** A topic to create. Omitted fields use the broker's defaults. */
export interface TopicSpecification {
  readonly name: string
  readonly partitions?: number | undefined
  readonly replicationFactor?: number | undefined
  readonly configs?: Readonly<Record<string, string>>
}
