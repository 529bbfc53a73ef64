// @ts-check
// What the nodes that are away mean for the cluster.
import {h} from "./ui.js";
import {count, sluice} from "./kit.js";

/**
 * absence returns a notice with the nodes that are away, how many more may fail, and the next step. It returns false if all are there,
 * and without a leader, since only a leader knows who is away.
 * @param {{id: string, alive: boolean, voter: boolean, leader: boolean, problem?: string}[]} nodes
 */
export function absence(nodes) {
  const away = nodes.filter((n) => !n.alive), voters = nodes.filter((n) => n.voter);
  if (away.length === 0 || !nodes.some((n) => n.leader)) return false;

  const spare = voters.filter((n) => n.alive && !n.problem).length - (Math.floor(voters.length / 2) + 1);
  return h("div", {class: "notice wait absence"},
    away.map((n) => h("p", {}, h("b", {}, `Node ${n.id} is dead or cut off`), n.problem && ` (${n.problem})`,
      ". Start it, or check that the nodes can connect to each other. If it is gone for good, run ",
      h("code", {}, sluice("cluster", "remove", n.id)), ".")),
    h("p", {}, spare > 0 ? `${count(spare, "more node")} may fail.` : "No more nodes may fail, or the cluster loses its leader."));
}
