import { TimeSlice } from '../../../base/time-slice.ts'
import { aclIdOf } from '../../../security/acl/acl-binding.ts'
import { AclStore } from '../../../security/acl/acl-store.ts'
import { readLocalAccess } from './acl-plan.ts'
import { aclOf } from './acl-rules.ts'
import { type LinkContext, storedLink } from './link-context.ts'
import { LinkError } from './link-problem.ts'
import { linkedTopicsOf } from './link-verify.ts'

/**
 * Resolves to the pending `write` rules of a link's topics (ADR 136). With `grant`, it first grants those of the
 * promoted topics. It reads only the metadata, so it works on any broker and without the source, and can be repeated.
 * @param chosen the local topics. Default: all.
 * @param grant audits the IDs of the granted ACLs
 * @throws LinkError if a rule could not be granted
 */
export async function settlePendingWrites(
  context: LinkContext,
  linkName: string,
  chosen: readonly string[] | undefined,
  grant: ((ids: readonly string[]) => void) | null,
) {
  const { metadata, security, environment } = context
  // A stale image could have a rule that the last round has deleted.
  if (grant && !(await metadata.barrier.pass()))
    throw new LinkError('unavailable', 'the cluster has no controller right now: try again')
  const link = storedLink(context, linkName)
  const { copies } = await new TimeSlice(environment).run(readLocalAccess(security.tables, link))
  const promoted = new Set(link.promotedTopics?.map((name) => link.prefix + name))
  // A paused link has not dropped the copies of a deleted mirror, whose name a local topic can have taken.
  const linked = new Set(linkedTopicsOf(context, link, null).map(({ name }) => name))
  const pending = [...copies.topic]
    .filter(([topic]) => linked.has(topic) && (chosen?.includes(topic) ?? true))
    .flatMap(([topic, rules]) => rules.filter(({ isPending }) => isPending).map((rule) => ({ topic, rule })))
  const isGranted = (topic: string) => grant !== null && (link.isPromoted === true || promoted.has(topic))
  const aclsOf = (isPending: boolean) =>
    pending.flatMap(({ topic, rule }) =>
      isGranted(topic) ? aclOf('topic', topic, { ...rule, isPending }) : [],
    )
  const granted = aclsOf(false)
  // After an error, a change can still have taken effect.
  if (granted.length > 0) grant!(granted.map(aclIdOf))
  const store = new AclStore(security.tables, environment)
  // The pending rules are deleted last, so that a repeated request completes an interrupted one.
  const error =
    (await store.change(granted, true)).find(Boolean) ??
    (await store.change(aclsOf(true), false)).find(Boolean)
  if (error)
    throw new LinkError('unavailable', `failed to grant the write rules of promoted topics: ${error}`)
  return pending.map(({ topic, rule: { principal, host } }) => ({
    topic,
    principal,
    host,
    is_granted: isGranted(topic),
  }))
}
