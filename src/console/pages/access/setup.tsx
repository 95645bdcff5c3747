import type { ComponentChildren } from 'preact'
import { identity } from '../../lib/session.ts'
import { Collapsible } from '../../ui/layout.tsx'
import { Requires } from '../../ui/requires.tsx'
import { Empty, Notice } from '../../ui/status.tsx'
import { Code } from '../../ui/values.tsx'
import { VIEW_ACCESS } from './rules.ts'

const SECURE_BROKER = 'millrace security init\nmillrace start --config millrace-security/broker.properties'
const AUTHORIZER = 'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer'

/** Explains how to enable authentication or ACLs. Renders nothing if both are enabled. */
export function SecuritySetup() {
  const { authentication, authorization, user } = identity.value
  if (!authentication)
    return (
      <Notice tone="warning" title="Authentication is off">
        <p>
          Every client of this listener is ANONYMOUS{!authorization && ' and may do everything'}. Access that
          you grant to other users applies only on listeners that require a sign-in.
        </p>
        <Collapsible summary="Enable TLS, passwords and ACLs">
          <p>Stop the broker and run these commands. Your data is kept.</p>
          <Code label="commands" text={SECURE_BROKER} />
        </Collapsible>
      </Notice>
    )
  if (authorization) return null
  return (
    <Notice tone="warning" title="ACLs are not enforced">
      <div class="stack">
        <p>
          Every user may do everything. To enforce ACLs, add these settings to each broker and restart it.
          Other users then have no access until you grant it.
        </p>
        <Code label="settings" text={`${AUTHORIZER}\nsuper.users=User:${user}`} />
      </div>
    </Notice>
  )
}

/** Renders its children only if ACLs are enforced and the user may list them. */
export function WithAcls({ children }: { readonly children: ComponentChildren }) {
  if (identity.value.authorization) return <Requires permission={VIEW_ACCESS}>{children}</Requires>
  return (
    <Empty title="ACLs and roles are off">
      <p>They require an authorizer. Until you enable one, every client that can connect has full access.</p>
    </Empty>
  )
}
