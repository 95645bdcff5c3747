/** The internal topic in whose partitions the machines of one host live, as far as the host asks. */
export interface InternalTopic {
  /**
   * Makes the topic where it is not there yet. Resolves true once its partitions are known and those of this broker
   * are led (`lead` was called for each), false where that can't be. Several calls at a time are one.
   */
  ensure(): Promise<boolean>
  /** null: the topic is not there. */
  partitionCount(): number | null
  /** Resolves to true when this broker knows of a topic that any other has made by now, to false where that can't be found out. */
  catchUp?(): Promise<boolean>
  /**
   * Whether a partition will be led in a moment, as far as is known here: its replicas have not chosen their first leader yet, or it is
   * this broker, which does not lead yet.
   */
  isUnled?(partition: number): boolean
  /**
   * Has the machine of a partition asked that another broker leads, by whose host's `answer`. Resolves to undefined where it is not known
   * whether something came of it. null, or no such function: the partition is led here, or nobody is known to lead it.
   * `client` names the queue of a request that is forwarded for a client. The queues share the connection fairly.
   */
  askElsewhere?(partition: number, request: unknown, client?: string): Promise<unknown> | null
}
