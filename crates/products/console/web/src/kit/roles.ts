// Why the user's role doesn't allow an action. The server decides; this only saves a futile attempt.
import { me } from "../api/live";

/** For `blocked`. ACLs that fit no role may allow any single topic or group, so only an admin's actions are blocked then. */
export function lacksRole(needed: "operator" | "admin") {
  const { user, role } = me.value ?? {};
  const isEnough = !user || role === "admin" || (needed === "operator" && role !== "viewer");
  return !isEnough && `Needs the role ${needed}.`;
}
