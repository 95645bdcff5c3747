/** The internal topic whose partitions store the logs of a `MachineHost`'s state machines. */
export interface InternalTopic {
  /**
   * Creates the topic if it does not exist. Resolves to true once the partitions are known and `lead` was
   * called for each one that this broker leads, or to false on failure. Concurrent calls share one attempt.
   */
  ensure(): Promise<boolean>
  /** Returns the number of partitions, or null if the topic does not exist. */
  partitionCount(): number | null
  /**
   * Waits until this broker's metadata would show the topic if another broker has already created it.
   * Resolves to false if that cannot be confirmed.
   */
  catchUp?(): Promise<boolean>
  /**
   * Returns true if the partition is expected to have a leader shortly: its first election is still running,
   * or this broker was elected and has not taken over yet.
   */
  isLeaderPending?(partition: number): boolean
  /**
   * Forwards a request to `MachineHost.handleForwarded` on the partition's leader. The promise resolves to
   * undefined if the outcome is unknown. Returns null if this broker is the leader or no leader is known.
   * Without this method, nothing is forwarded.
   *
   * `client` names the queue in which a client's request waits. The queues share the connection fairly.
   */
  forward?(partition: number, request: unknown, client?: string): Promise<unknown> | null
}
