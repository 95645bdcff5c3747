let closedPort: InstanceType<typeof MessageChannel>['port1'] | undefined

/**
 * Frees a buffer's memory now, which leaves the buffer empty. Does nothing if it shares its memory with other buffers.
 * V8 otherwise runs a full garbage collection for each few MiB of short-lived buffers, which delays all requests.
 */
export function freeBuffer({ buffer, byteLength }: Buffer): void {
  if (byteLength !== buffer.byteLength) return
  // `ArrayBuffer.prototype.transfer` needs Node.js 21. A closed port detaches and drops what it is given.
  if (closedPort === undefined) {
    closedPort = new MessageChannel().port1
    closedPort.close()
  }
  closedPort.postMessage(null, [buffer as ArrayBuffer])
}
