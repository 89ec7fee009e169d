// Who may log in, what they may do, and how much.

import { Button, Page, hrefWith, lacksRole, useGet, type Api, type PageProps } from "../../kit";
import { Acls } from "./acls";
import { Quotas } from "./quotas";
import { Users } from "./users";

const TABS = [
  {
    id: "users",
    label: "Users",
    noun: "user",
    View: Users,
    about:
      "A role is a set of ACLs. Users of certificates and single sign-on have no password, so they appear only in ACLs.",
  },
  { id: "acls", label: "ACLs", noun: "ACL", View: Acls, about: "A request needs an ALLOW, and a DENY overrides it." },
  {
    id: "quotas",
    label: "Quotas",
    noun: "quota",
    View: Quotas,
    about: "Each node throttles the clients that exceed a quota. The most specific quota applies.",
  },
] as const;

export default function Access({ tab }: PageProps) {
  const open = TABS.find(({ id }) => id === tab) ?? TABS[0];
  const isOpen = useGet<Api["UserList"]>("/api/users").data?.has_authorizer === false;
  const lacksAcls = isOpen && open.id === "acls";
  return (
    <Page
      title="Access"
      sentence={
        isOpen && open.id !== "quotas" ? (
          <>
            <b>The cluster has no authorizer.</b> Every client that connects may do everything.
          </>
        ) : (
          open.about
        )
      }
      tabs={TABS.map(({ id, label }) => ({ label, href: `/access/${id}`, current: id === open.id }))}
      command={lacksAcls ? ["mainstem", "acl", "--help"] : ["mainstem", open.noun.toLowerCase(), "list"]}
      actions={
        !lacksAcls && (
          <Button
            primary
            shortcut="n"
            blocked={lacksRole("admin")}
            href={hrefWith({ new: "1" })}
          >{`New ${open.noun}`}</Button>
        )
      }
    >
      <open.View />
    </Page>
  );
}
