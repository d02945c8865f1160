// Prints records.hex with Kafka's own serializers:
//
//   java -cp "$HOME/.cache/millrace/kafka-4.3.0/*" Records.java > records.hex

import java.util.HexFormat;
import java.util.List;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.protocol.ApiMessage;
import org.apache.kafka.common.protocol.MessageUtil;
import org.apache.kafka.coordinator.group.generated.*;

public class Records {
    static void print(String name, ApiMessage key, ApiMessage value) {
        System.out.println(name + " " + HexFormat.of().formatHex(MessageUtil.toCoordinatorTypePrefixedBytes(key))
            + " " + HexFormat.of().formatHex(MessageUtil.toVersionPrefixedBytes((short) 0, value)));
    }

    static ConsumerGroupCurrentMemberAssignmentValue.TopicPartitions held(Uuid id, List<Integer> partitions, List<Integer> epochs) {
        return new ConsumerGroupCurrentMemberAssignmentValue.TopicPartitions()
            .setTopicId(id).setPartitions(partitions).setAssignmentEpochs(epochs);
    }

    public static void main(String[] args) {
        Uuid t = new Uuid(0, 1), u = new Uuid(0, 2);
        print("epoch", new ConsumerGroupMetadataKey().setGroupId("g"),
            new ConsumerGroupMetadataValue().setEpoch(7).setMetadataHash(-2));
        print("epoch-without-hash", new ConsumerGroupMetadataKey().setGroupId("g"), new ConsumerGroupMetadataValue().setEpoch(7));
        print("target-epoch", new ConsumerGroupTargetAssignmentMetadataKey().setGroupId("g"),
            new ConsumerGroupTargetAssignmentMetadataValue().setAssignmentEpoch(6).setAssignmentTimestamp(1000));
        var member = new ConsumerGroupMemberMetadataKey().setGroupId("g").setMemberId("m");
        print("member", member, new ConsumerGroupMemberMetadataValue().setInstanceId("i").setRackId("r").setClientId("c")
            .setClientHost("/h").setSubscribedTopicNames(List.of("t", "u")).setSubscribedTopicRegex("v.*")
            .setRebalanceTimeoutMs(300).setServerAssignor("range"));
        print("classic-member", member, new ConsumerGroupMemberMetadataValue().setInstanceId(null).setRackId(null)
            .setSubscribedTopicNames(List.of("t")).setSubscribedTopicRegex("").setRebalanceTimeoutMs(300).setServerAssignor(null)
            .setClassicMemberMetadata(new ConsumerGroupMemberMetadataValue.ClassicMemberMetadata().setSessionTimeoutMs(200)
                .setSupportedProtocols(List.of(
                    new ConsumerGroupMemberMetadataValue.ClassicProtocol().setName("sticky").setMetadata(new byte[] {1, 2})))));
        print("target", new ConsumerGroupTargetAssignmentMemberKey().setGroupId("g").setMemberId("m"),
            new ConsumerGroupTargetAssignmentMemberValue().setTopicPartitions(List.of(
                new ConsumerGroupTargetAssignmentMemberValue.TopicPartition().setTopicId(t).setPartitions(List.of(0, 3)),
                new ConsumerGroupTargetAssignmentMemberValue.TopicPartition().setTopicId(u).setPartitions(List.of(1)))));
        print("assignment", new ConsumerGroupCurrentMemberAssignmentKey().setGroupId("g").setMemberId("m"),
            new ConsumerGroupCurrentMemberAssignmentValue().setMemberEpoch(5).setPreviousMemberEpoch(4).setState((byte) 1)
                .setAssignedPartitions(List.of(held(t, List.of(0, 3), List.of(2, 5))))
                .setPartitionsPendingRevocation(List.of(held(u, List.of(2), List.of(3)))));
    }
}
