/** The records to produce or consume. */
export interface Load {
  readonly bootstrap: string
  readonly topic: string
  readonly recordCount: number
  /** The most bytes that a consumer fetches from a partition at a time. Default: that of the client. */
  readonly fetchBytesMax?: number
  readonly recordBytes: number
  /** Path of the CA certificate (PEM) for a TLS listener. Omit for plaintext. */
  readonly authority?: string
}

/** The outcome of a load with a fixed rate. */
export interface Latencies {
  /** Each record's latency, in the order of the responses. */
  readonly latenciesMs: readonly number[]
  /** The time from the first send to the last response. */
  readonly seconds: number
}

/** A Kafka client that generates load from a child process. */
export interface LoadGenerator {
  readonly name: string
  /**
   * Produces at full speed with acks=all. Resolves to the seconds from the first send to the last response.
   */
  produce(load: Load): Promise<number>
  /** Consumes from the beginning in a single-member group. Resolves to the elapsed seconds. */
  consume(load: Load): Promise<number>
  /** Produces at a fixed rate with acks=all. */
  latencies(load: Load, perSecond: number): Promise<Latencies>
}
