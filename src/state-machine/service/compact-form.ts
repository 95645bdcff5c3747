/**
 * The form in which a service's commands and replies are forwarded, if their field names would cost more than the
 * commands themselves (ADR 94). The reply to an Idempotency-Key is stored in this form too. Only the runtime calls these
 * functions, so endpoints and state machines see plain commands and replies.
 *
 * Each function returns the messages that it does not convert, such as rejections, unchanged. Every release that
 * supports `featureLevel` must understand a packed message.
 */
export interface CompactForm<Command, Reply, PackedCommand = unknown, PackedReply = unknown> {
  packCommand(command: Command, featureLevel: number): Command | PackedCommand
  unpackCommand(command: Command | PackedCommand): Command
  packReply(reply: Reply, featureLevel: number): Reply | PackedReply
  unpackReply(reply: Reply | PackedReply): Reply
}
