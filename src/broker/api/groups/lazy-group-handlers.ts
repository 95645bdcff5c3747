import type { ApiName } from '../../../protocol/api.ts'
import { loadGroupType } from '../../coordinator/groups/group-type-registry.ts'
import type { HeartbeatGroupTypeName } from '../../coordinator/groups/group-types.ts'
import type { Handler, HandlersFor } from '../../net/handler.ts'

/** Returns handlers that load their code, and that of their group type, at the first request (ADR 55). */
export function lazyGroupHandlers<Name extends ApiName>(
  type: HeartbeatGroupTypeName,
  names: readonly Name[],
  load: () => Promise<HandlersFor<NoInfer<Name>>>,
): HandlersFor<Name> {
  let loading: Promise<HandlersFor<Name>> | undefined
  const handlerOf =
    (name: Name): Handler<Name> =>
    async (request, context) => {
      loading ??= loadGroupType(type).then(load)
      return (await loading)[name](request, context)
    }
  return Object.fromEntries(names.map((name) => [name, handlerOf(name)])) as unknown as HandlersFor<Name>
}
